// Functions and types that Glibc's overlay hides from Swift: namespaces, netlink, and a few helpers around them.
// Nothing here keeps state; every function returns -1 and sets errno on failure, as the system call does.
#pragma once
#include <linux/if_addr.h>
#include <linux/if_link.h>
#include <linux/neighbour.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <sched.h>
#include <spawn.h>
#include <stdint.h>
#include <sys/mount.h>
#include <sys/socket.h>

/// Moves the calling thread into the network namespace that the file at `path` names.
int tern_enter_network_namespace(const char *path);

/// Makes a spawned program close all descriptors from `first` upwards (posix_spawn_file_actions_addclosefrom_np).
int tern_spawn_close_from(posix_spawn_file_actions_t *actions, int first);

/// Limits malloc to two arenas and raises its trim and mmap thresholds, so that it reuses freed memory.
void tern_tune_allocator(void);

/// Limits the number of malloc arenas.
void tern_limit_heaps(int most);

/// Returns free memory at the heaps' ends, and whole free pages, to the system: if the heaps have at most `heap_max`
/// bytes, and at least `free_min` of them are free.
void tern_trim_heaps(size_t heap_max, size_t free_min);

/// Runs `body` on a new detached thread. Returns 0, or an error number.
int tern_start_thread(void (*body)(void *), void *context);

/// The result of `stat`. It has its own type because `struct stat` is ambiguous in Swift modules that depend on both
/// Glibc and CoreFoundation.
struct tern_file_status {
  uint32_t mode;
  uint32_t user;
  uint32_t group;
  uint64_t device;
  uint64_t inode;
  uint64_t links;
  int64_t size;
  /// The number of allocated 512-byte blocks.
  int64_t blocks;
};

/// Gets the status of the file at `path`. If `follows` is 0, a symbolic link is not followed.
int tern_file_status(const char *path, int follows, struct tern_file_status *status);

/// Gets the status of an open file.
int tern_open_file_status(int file, struct tern_file_status *status);

/// Gets the status of the entry `name` in an open directory, without following a symbolic link.
int tern_file_status_in(int directory, const char *name, struct tern_file_status *status);

/// Opens a path below an open directory by openat2; `resolve` has its RESOLVE_ bits. Linux 5.6 or later; container
/// runtimes may refuse it.
int tern_open_below(int directory, const char *path, int flags, uint64_t resolve);

/// Changes the owner of an open file, also of one that was opened without access (O_PATH).
int tern_own_file(int file, uint32_t user, uint32_t group);

/// Mounts a file system whose options contain paths relative to `directory`, because options are limited to one page.
/// It changes the calling thread's working directory permanently, so call it on a thread that exits afterwards.
int tern_mount_from(const char *directory, const char *source, const char *target, const char *type,
                    unsigned long flags, const char *options);

/// Creates an empty in-memory file (memfd) that is open for reading and writing, and closed on exec.
int tern_memory_file(void);

/// Receives bytes, and stores an attached file descriptor in `file`, or -1. Further descriptors are closed.
ssize_t tern_receive_file(int socket, void *buffer, size_t size, int *file);

/// Opens a non-blocking packet socket for the frames of one EtherType on one device.
int tern_open_frame_socket(unsigned int device, unsigned short type);

/// Like `tern_open_frame_socket`, but receives only IPv6 neighbour solicitations and advertisements.
int tern_open_discovery_socket(unsigned int device);

/// Opens a copy of another process's descriptor in this one. Linux 5.6 or later; the caller must be allowed to trace the
/// process.
int tern_take_descriptor(int process, int descriptor);

/// Asks an open watchdog device for a timeout, and returns the seconds that it has chosen.
int tern_set_watchdog(int device, int seconds);

/// Writes all changed data of the file system that holds an open file (syncfs).
int tern_sync_file_system(int file);

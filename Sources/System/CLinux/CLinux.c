// Helpers over Linux system calls that Swift cannot reach.
#define _GNU_SOURCE
#include <linux/watchdog.h>
#include <malloc.h>
#include <sys/ioctl.h>
#include "CLinux.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <pthread.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

int tern_enter_network_namespace(const char *path) {
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return -1;
    int result = setns(fd, CLONE_NEWNET);
    int saved = errno;
    close(fd);
    errno = saved;
    return result;
}

int tern_spawn_close_from(posix_spawn_file_actions_t *actions, int first) {
    int code = posix_spawn_file_actions_addclosefrom_np(actions, first);
    if (code == 0) return 0;
    errno = code;
    return -1;
}

void tern_tune_allocator(void) {
    mallopt(M_ARENA_MAX, 2);
    mallopt(M_TRIM_THRESHOLD, 16 << 20);
    mallopt(M_TOP_PAD, 1 << 20);
    mallopt(M_MMAP_THRESHOLD, 4 << 20);
}

void tern_limit_heaps(int most) { mallopt(M_ARENA_MAX, most); }

void tern_trim_heaps(size_t heap_max, size_t free_min) {
    struct mallinfo2 info = mallinfo2();
    if (info.arena <= heap_max && info.fordblks >= free_min) malloc_trim(0);
}

struct tern_thread { void (*body)(void *); void *context; };

static void *tern_run_thread(void *raw) {
    struct tern_thread thread = *(struct tern_thread *)raw;
    free(raw);
    thread.body(thread.context);
    return NULL;
}

int tern_start_thread(void (*body)(void *), void *context) {
    struct tern_thread *thread = malloc(sizeof *thread);
    if (thread == NULL) return ENOMEM;
    thread->body = body;
    thread->context = context;
    pthread_attr_t attributes;
    pthread_attr_init(&attributes);
    pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    pthread_t id;
    int code = pthread_create(&id, &attributes, tern_run_thread, thread);
    pthread_attr_destroy(&attributes);
    if (code != 0) free(thread);
    return code;
}

static int take_status(int result, const struct stat *found, struct tern_file_status *status) {
  if (result != 0) return -1;
  status->mode = found->st_mode;
  status->user = found->st_uid;
  status->group = found->st_gid;
  status->device = found->st_dev;
  status->inode = found->st_ino;
  status->links = found->st_nlink;
  status->size = found->st_size;
  status->blocks = found->st_blocks;
  return 0;
}

int tern_file_status(const char *path, int follows, struct tern_file_status *status) {
  struct stat found;
  return take_status(follows ? stat(path, &found) : lstat(path, &found), &found, status);
}

int tern_open_file_status(int file, struct tern_file_status *status) {
  struct stat found;
  return take_status(fstat(file, &found), &found, status);
}

int tern_file_status_in(int directory, const char *name, struct tern_file_status *status) {
  struct stat found;
  return take_status(fstatat(directory, name, &found, AT_SYMLINK_NOFOLLOW), &found, status);
}

int tern_open_below(int directory, const char *path, int flags, uint64_t resolve) {
  // As `struct open_how`, which older headers lack; the call has the same number on all machines.
  struct {
    uint64_t flags, mode, resolve;
  } how = {.flags = (uint64_t)flags, .resolve = resolve};
  return (int)syscall(437, directory, path, &how, sizeof how);
}

int tern_own_file(int file, uint32_t user, uint32_t group) { return fchownat(file, "", user, group, AT_EMPTY_PATH); }

int tern_mount_from(const char *directory, const char *source, const char *target, const char *type,
                    unsigned long flags, const char *options) {
  if (unshare(CLONE_FS) != 0 || chdir(directory) != 0) return -1;
  return mount(source, target, type, flags, options);
}

int tern_memory_file(void) { return memfd_create("tern", MFD_CLOEXEC); }

ssize_t tern_receive_file(int socket, void *buffer, size_t size, int *file) {
  *file = -1;
  _Alignas(struct cmsghdr) char control[CMSG_SPACE(16 * sizeof(int))];
  struct iovec part = {.iov_base = buffer, .iov_len = size};
  struct msghdr message = {
      .msg_iov = &part, .msg_iovlen = 1, .msg_control = control, .msg_controllen = sizeof control};
  ssize_t count = recvmsg(socket, &message, MSG_CMSG_CLOEXEC);
  if (count < 0) return count;
  for (struct cmsghdr *header = CMSG_FIRSTHDR(&message); header != NULL; header = CMSG_NXTHDR(&message, header)) {
    if (header->cmsg_level != SOL_SOCKET || header->cmsg_type != SCM_RIGHTS) continue;
    size_t files = (header->cmsg_len - CMSG_LEN(0)) / sizeof(int);
    for (size_t i = 0; i < files; i++) {
      int found;
      memcpy(&found, CMSG_DATA(header) + i * sizeof found, sizeof found);
      if (*file < 0) *file = found;
      else close(found);
    }
  }
  return count;
}

static int open_filtered_socket(unsigned int device, unsigned short type, const struct sock_fprog *filter) {
  // Without a type it receives nothing until it is bound: frames of other devices never reach it.
  int file = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (file < 0) return -1;
  int yes = 1;
  // Kernels before 4.20 do not know it; the reader then leaves out its own frames itself.
  setsockopt(file, SOL_PACKET, PACKET_IGNORE_OUTGOING, &yes, sizeof yes);
  struct sockaddr_ll place = {.sll_family = AF_PACKET, .sll_protocol = htons(type), .sll_ifindex = (int)device};
  int isFiltered = !filter || setsockopt(file, SOL_SOCKET, SO_ATTACH_FILTER, filter, sizeof *filter) == 0;
  if (isFiltered && bind(file, (struct sockaddr *)&place, sizeof place) == 0) return file;
  int saved = errno;
  close(file);
  errno = saved;
  return -1;
}

int tern_open_frame_socket(unsigned int device, unsigned short type) {
  return open_filtered_socket(device, type, NULL);
}

int tern_open_discovery_socket(unsigned int device) {
  // Behind 14 bytes of Ethernet: the next header in byte 6 is ICMPv6 (58), and the type in byte 40 is 135 or 136.
  struct sock_filter steps[] = {
      BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 14 + 6),       BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, 58, 0, 4),
      BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 14 + 40),      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, 135, 1, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, 136, 0, 1),   BPF_STMT(BPF_RET | BPF_K, 0xffffffff),
      BPF_STMT(BPF_RET | BPF_K, 0),
  };
  struct sock_fprog filter = {.len = sizeof steps / sizeof steps[0], .filter = steps};
  return open_filtered_socket(device, ETH_P_IPV6, &filter);
}

int tern_take_descriptor(int process, int descriptor) {
  int handle = (int)syscall(SYS_pidfd_open, process, 0);
  if (handle < 0) return -1;
  int taken = (int)syscall(SYS_pidfd_getfd, handle, descriptor, 0);
  int saved = errno;
  close(handle);
  errno = saved;
  return taken;
}

int tern_set_watchdog(int device, int seconds) { return ioctl(device, WDIOC_SETTIMEOUT, &seconds) == 0 ? seconds : -1; }

int tern_sync_file_system(int file) { return syncfs(file); }

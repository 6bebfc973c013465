#define _GNU_SOURCE
#include "CTreeCopy.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/xattr.h>

int tern_clone_file(int source, int target) { return ioctl(target, FICLONE, source); }

int tern_write_back(int file) {
  return sync_file_range(file, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
}

// The calls for descriptors refuse one of O_PATH, and a FIFO or a device must not be opened in another way.
#define ON_DESCRIPTOR(call, ...) \
  ssize_t result = f##call(file, __VA_ARGS__); \
  if (result >= 0 || errno != EBADF) return result; \
  char path[32]; \
  snprintf(path, sizeof path, "/proc/self/fd/%d", file); \
  return call(path, __VA_ARGS__)

ssize_t tern_list_attributes(int file, char *names, size_t size) { ON_DESCRIPTOR(listxattr, names, size); }

ssize_t tern_get_attribute(int file, const char *name, void *value, size_t size) {
  ON_DESCRIPTOR(getxattr, name, value, size);
}

int tern_set_attribute(int file, const char *name, const void *value, size_t size) {
  ON_DESCRIPTOR(setxattr, name, value, size, 0);
}

int tern_remove_attribute(int file, const char *name) { ON_DESCRIPTOR(removexattr, name); }

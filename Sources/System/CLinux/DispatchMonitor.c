// Keeps the process alive while it has no free descriptor. Once a second libdispatch opens /proc/TID/stat for each of
// its threads, and ends the process if that returns -1, because it takes the thread for gone. This definition of
// `open` takes the place of the C library's. For that one call it returns another invalid descriptor, whose failed read
// libdispatch tolerates. All other calls are passed on unchanged.
#undef _FORTIFY_SOURCE
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <string.h>

static int is_monitors_call(const char *path, int flags) {
  static const char prefix[] = "/proc/";
  if (flags != (O_RDONLY | O_NONBLOCK) || strncmp(path, prefix, sizeof prefix - 1) != 0) return 0;
  const char *number = path + sizeof prefix - 1;
  return strcmp(number + strspn(number, "0123456789"), "/stat") == 0;
}

int open(const char *path, int flags, ...) {
  mode_t mode = 0;
  if ((flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE) {
    va_list rest;
    va_start(rest, flags);
    mode = va_arg(rest, mode_t);
    va_end(rest);
  }
  int file = open64(path, flags, mode);
  int is_short = file < 0 && (errno == EMFILE || errno == ENFILE || errno == ENOMEM);
  return is_short && is_monitors_call(path, flags) ? -2 : file;
}

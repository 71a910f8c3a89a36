/* takeDescriptor(pid, fd) duplicates a file descriptor of another process, or returns -1. It requires Linux 5.6. */
#include "addon.h"
#include <unistd.h>

/* These system call numbers are the same on all architectures. Older headers do not define them. */
enum { PIDFD_OPEN = 434, PIDFD_GETFD = 438 };

napi_value take_descriptor(napi_env env, napi_callback_info info) {
  size_t count = 2;
  napi_value args[2];
  int32_t pid = 0, fd = -1, taken = -1;
  if (napi_get_cb_info(env, info, &count, args, NULL, NULL) == 0 && napi_get_value_int32(env, args[0], &pid) == 0 &&
      napi_get_value_int32(env, args[1], &fd) == 0) {
    int process = syscall(PIDFD_OPEN, pid, 0);
    if (process >= 0) {
      taken = syscall(PIDFD_GETFD, process, fd, 0); /* closed on exec */
      close(process);
    }
  }
  return number(env, taken);
}

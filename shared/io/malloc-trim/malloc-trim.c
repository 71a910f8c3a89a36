/* A Node addon, built by build.sh.
 * 
 * mallocTrim() returns the C library's free memory to the kernel. malloc keeps freed small allocations (TLS, HTTP/2,
 * image import buffers) as long as one allocation above them is in use. In shoald, that was 13 MiB after an import of 2
 * MiB. Without the addon, this memory is not returned.
 * 
 * collect() triggers a garbage collection by reporting critical memory pressure to V8.
 * 
 * mapSource(fd, length) returns the start of an ASCII file as a string that is backed by a mapping of the file, or
 * undefined. It works once per process. mallocTrim() also releases the resident pages of that mapping.
 * 
 * takeDescriptor(pid, fd) duplicates a file descriptor of another process, or returns -1. It requires Linux 5.6. */
#include <malloc.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

/* These system call numbers are the same on all architectures. Older headers do not define them. */
enum { PIDFD_OPEN = 434, PIDFD_GETFD = 438 };

/* The required Node-API declarations, because Node's headers are not installed on every host. */
typedef struct napi_env__ *napi_env;
typedef struct napi_value__ *napi_value;
typedef struct napi_callback_info__ *napi_callback_info;
typedef napi_value (*napi_callback)(napi_env, napi_callback_info);
extern int napi_create_function(napi_env, const char *, size_t, napi_callback, void *, napi_value *);
extern int napi_get_cb_info(napi_env, napi_callback_info, size_t *, napi_value *, napi_value *, void **);
extern int napi_get_value_int32(napi_env, napi_value, int32_t *);
extern int napi_create_int32(napi_env, int32_t, napi_value *);
extern int node_api_create_external_string_latin1(napi_env, char *, size_t, void *, void *, napi_value *, bool *);
extern int napi_set_named_property(napi_env, napi_value, const char *, napi_value);

/* V8 functions, by the mangled C++ names that Node exports. These weak symbols are NULL if the names change. */
extern void *current_isolate(void) __asm__("_ZN2v87Isolate10GetCurrentEv") __attribute__((weak));
extern void set_pressure(void *isolate, int level)
    __asm__("_ZN2v87Isolate26MemoryPressureNotificationENS_19MemoryPressureLevelE") __attribute__((weak));
enum { PRESSURE_NONE, PRESSURE_MODERATE, PRESSURE_CRITICAL };

static napi_value collect(napi_env env, napi_callback_info info) {
  (void)env;
  (void)info;
  void *isolate = current_isolate();
  set_pressure(isolate, PRESSURE_CRITICAL);
  set_pressure(isolate, PRESSURE_NONE);
  return NULL;
}

static char *source;
static size_t source_length;

static napi_value map_source(napi_env env, napi_callback_info info) {
  size_t count = 2;
  napi_value args[2], result = NULL;
  int32_t fd = -1, length = 0;
  bool copied;
  if (source != NULL || napi_get_cb_info(env, info, &count, args, NULL, NULL) != 0 ||
      napi_get_value_int32(env, args[0], &fd) != 0 || napi_get_value_int32(env, args[1], &length) != 0 || length <= 0)
    return NULL;
  char *mapped = mmap(NULL, length, PROT_READ, MAP_PRIVATE, fd, 0);
  if (mapped == MAP_FAILED) return NULL;
  /* With huge pages, compiling one function would make 2 MiB resident. */
  madvise(mapped, length, MADV_NOHUGEPAGE);
  source = mapped;
  source_length = length;
  node_api_create_external_string_latin1(env, source, source_length, NULL, NULL, &result, &copied);
  return result;
}

static napi_value trim(napi_env env, napi_callback_info info) {
  (void)env;
  (void)info;
  malloc_trim(0);
  if (source != NULL) madvise(source, source_length, MADV_DONTNEED);
  return NULL; /* undefined */
}

static napi_value take(napi_env env, napi_callback_info info) {
  size_t count = 2;
  napi_value args[2], result = NULL;
  int32_t pid = 0, fd = -1, taken = -1;
  if (napi_get_cb_info(env, info, &count, args, NULL, NULL) == 0 && napi_get_value_int32(env, args[0], &pid) == 0 &&
      napi_get_value_int32(env, args[1], &fd) == 0) {
    int process = syscall(PIDFD_OPEN, pid, 0);
    if (process >= 0) {
      taken = syscall(PIDFD_GETFD, process, fd, 0); /* closed on exec */
      close(process);
    }
  }
  napi_create_int32(env, taken, &result);
  return result;
}

__attribute__((visibility("default"))) int32_t node_api_module_get_api_version_v1(void) { return 8; }

__attribute__((visibility("default"))) napi_value napi_register_module_v1(napi_env env, napi_value exports) {
  napi_value function;
  if (napi_create_function(env, "mallocTrim", 10, trim, NULL, &function) == 0)
    napi_set_named_property(env, exports, "mallocTrim", function);
  if (current_isolate != NULL && set_pressure != NULL &&
      napi_create_function(env, "collect", 7, collect, NULL, &function) == 0)
    napi_set_named_property(env, exports, "collect", function);
  if (napi_create_function(env, "mapSource", 9, map_source, NULL, &function) == 0)
    napi_set_named_property(env, exports, "mapSource", function);
  if (napi_create_function(env, "takeDescriptor", 14, take, NULL, &function) == 0)
    napi_set_named_property(env, exports, "takeDescriptor", function);
  return exports;
}

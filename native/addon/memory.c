/* Reduces the memory of idle daemons.
 *
 * mallocTrim() returns the C library's free memory to the kernel. malloc keeps freed small allocations (TLS, HTTP/2,
 * image import buffers) as long as one allocation above them is in use. In shoald, that was 13 MiB after an import of 2
 * MiB.
 *
 * collect() runs a garbage collection by reporting critical memory pressure to V8. startCollection() reports moderate
 * pressure, which starts an incremental one.
 *
 * mapSource(fd, length) returns the start of an ASCII file as a string that is backed by a mapping of the file, or
 * undefined. It works once per process. releaseSource() releases the resident pages of that mapping. */
#include "addon.h"
#include <malloc.h>
#include <sys/mman.h>

/* V8 functions, by the mangled C++ names that Node exports. These weak symbols are NULL if the names change. */
extern void *current_isolate(void) __asm__("_ZN2v87Isolate10GetCurrentEv") __attribute__((weak));
extern void set_pressure(void *isolate, int level)
    __asm__("_ZN2v87Isolate26MemoryPressureNotificationENS_19MemoryPressureLevelE") __attribute__((weak));
enum { PRESSURE_NONE, PRESSURE_MODERATE, PRESSURE_CRITICAL };

bool can_collect(void) { return current_isolate != NULL && set_pressure != NULL; }

static napi_value report_pressure(int level) {
  void *isolate = current_isolate();
  set_pressure(isolate, level);
  set_pressure(isolate, PRESSURE_NONE);
  return NULL;
}

napi_value collect_garbage(napi_env env, napi_callback_info info) {
  (void)env;
  (void)info;
  return report_pressure(PRESSURE_CRITICAL);
}

napi_value start_collection(napi_env env, napi_callback_info info) {
  (void)env;
  (void)info;
  return report_pressure(PRESSURE_MODERATE);
}

static char *source;
static size_t source_length;

napi_value map_source(napi_env env, napi_callback_info info) {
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

napi_value trim_memory(napi_env env, napi_callback_info info) {
  (void)env;
  (void)info;
  malloc_trim(0);
  return NULL; /* undefined */
}

napi_value release_source(napi_env env, napi_callback_info info) {
  (void)env;
  (void)info;
  if (source != NULL) madvise(source, source_length, MADV_DONTNEED);
  return NULL; /* undefined */
}

/* Declarations shared by the source files of the Node addon. */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Node's headers are not installed on every host, so the required part of Node-API is declared here. */
typedef struct napi_env__ *napi_env;
typedef struct napi_value__ *napi_value;
typedef struct napi_callback_info__ *napi_callback_info;
typedef napi_value addon_function(napi_env, napi_callback_info);
extern int napi_create_array(napi_env, napi_value *);
extern int napi_create_function(napi_env, const char *, size_t, addon_function *, void *, napi_value *);
extern int napi_create_int32(napi_env, int32_t, napi_value *);
extern int napi_get_cb_info(napi_env, napi_callback_info, size_t *, napi_value *, napi_value *, void **);
extern int napi_get_value_int32(napi_env, napi_value, int32_t *);
extern int napi_get_value_string_utf8(napi_env, napi_value, char *, size_t, size_t *);
extern int napi_set_element(napi_env, napi_value, uint32_t, napi_value);
extern int napi_set_named_property(napi_env, napi_value, const char *, napi_value);
extern int node_api_create_external_string_latin1(napi_env, char *, size_t, void *, void *, napi_value *, bool *);

static inline napi_value number(napi_env env, int32_t value) {
  napi_value result = NULL;
  napi_create_int32(env, value, &result);
  return result;
}

/* memory.c */
addon_function collect_garbage, start_collection, map_source, release_source, trim_memory;
/* Reports whether Node exports the V8 functions that collect_garbage() and start_collection() call. */
bool can_collect(void);

/* descriptors.c */
addon_function take_descriptor;

/* namespace-sockets.c */
addon_function open_sockets, start_watcher, watch_nftables;

/* overlay.c */
addon_function is_opaque;

/* Registers the functions of the Node addon. */
#include "addon.h"

static void export_function(napi_env env, napi_value exports, const char *name, addon_function *callback) {
  napi_value function;
  if (napi_create_function(env, name, SIZE_MAX, callback, NULL, &function) == 0) napi_set_named_property(env, exports, name, function);
}

__attribute__((visibility("default"))) int32_t node_api_module_get_api_version_v1(void) { return 8; }

__attribute__((visibility("default"))) napi_value napi_register_module_v1(napi_env env, napi_value exports) {
  if (can_collect()) {
    export_function(env, exports, "collect", collect_garbage);
    export_function(env, exports, "startCollection", start_collection);
  }
  export_function(env, exports, "mallocTrim", trim_memory);
  export_function(env, exports, "mapSource", map_source);
  export_function(env, exports, "releaseSource", release_source);
  export_function(env, exports, "takeDescriptor", take_descriptor);
  export_function(env, exports, "openSockets", open_sockets);
  export_function(env, exports, "startWatcher", start_watcher);
  export_function(env, exports, "watchNftables", watch_nftables);
  export_function(env, exports, "isOpaque", is_opaque);
  return exports;
}

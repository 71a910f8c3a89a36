/* isOpaque(path) returns 1 if a directory of an overlay's layer hides the layers below it, and otherwise 0. */
#include "addon.h"
#include <limits.h>
#include <sys/xattr.h>

napi_value is_opaque(napi_env env, napi_callback_info info) {
  size_t count = 1, length = 0;
  napi_value argument;
  char path[PATH_MAX], value[2];
  return number(env, napi_get_cb_info(env, info, &count, &argument, NULL, NULL) == 0 &&
                         napi_get_value_string_utf8(env, argument, path, sizeof path, &length) == 0 &&
                         lgetxattr(path, "trusted.overlay.opaque", value, sizeof value) == 1 && value[0] == 'y');
}

/* Selects the extended attributes that are copied. */
#include "tool.h"

bool is_portable(const char *attribute) {
  return strncmp(attribute, "user.", 5) == 0 || strcmp(attribute, "security.capability") == 0 ||
         strncmp(attribute, "system.posix_acl_", 17) == 0;
}

bool is_volume_attribute(const char *attribute) {
  return is_portable(attribute) || strncmp(attribute, "trusted.", 8) == 0;
}

/** Reports whether a string is a syntactically valid sysctl name, such as `net.ipv4.ip_forward`. */
export function isSysctlName(name: string): boolean {
  return /^[a-zA-Z0-9_-]+([./][a-zA-Z0-9_-]+)+$/.test(name);
}

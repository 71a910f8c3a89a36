/** Returns the part of a task's default hostname that follows from the name of its service. */
export function hostnamePrefix(serviceName: string): string {
  return serviceName.toLowerCase().replace(/[^a-z0-9]/g, '-');
}

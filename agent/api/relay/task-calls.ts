/**
 * The Engine API calls that can be relayed to a task's container on any host, mapped to their audit log action. Calls
 * with an empty action are not audited. Other calls, such as start and stop, only work on the container's own host,
 * because tasks are managed through their service.
 */
export const TASK_CALLS: Readonly<Record<string, string>> = {
  'GET /containers/{id}/json': '',
  'GET /containers/{id}/logs': '',
  'GET /containers/{id}/top': '',
  'GET /containers/{id}/stats': '',
  'GET /containers/{id}/changes': '',
  'GET /containers/{id}/written-files': '',
  'GET /containers/{id}/hidden-files': '',
  'POST /containers/{id}/wait': '',
  'POST /containers/{id}/resize': '',
  'HEAD /containers/{id}/archive': '',
  'GET /containers/{id}/archive': 'copy-from',
  'PUT /containers/{id}/archive': 'copy-to',
  'POST /containers/{id}/attach': 'attach',
  'GET /containers/{id}/attach/ws': 'attach',
  'GET /containers/{id}/ports/{port}': 'port-forward',
  'POST /containers/{id}/exec': 'exec',
  // The exec was already audited when it was created.
  'POST /exec/{id}/start': '',
  'GET /exec/{id}/ws': '',
  'POST /exec/{id}/resize': '',
  'POST /exec/{id}/kill': '',
  'GET /exec/{id}/json': '',
};

/** Calls that upgrade their connection to a bidirectional stream. */
export const STREAM_CALLS: ReadonlySet<string> = new Set([
  'POST /containers/{id}/attach',
  'GET /containers/{id}/attach/ws',
  'GET /containers/{id}/ports/{port}',
  'POST /exec/{id}/start',
  'GET /exec/{id}/ws',
]);

/** Reports whether a route refers to an exec instead of a container. */
export function isExecCall(pattern: string): boolean {
  return pattern.includes(' /exec/');
}

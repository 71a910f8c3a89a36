export type PageRoute =
  | Readonly<{ kind: 'file'; name: string }>
  /** An Engine API request. `target` is its path and query. */
  | Readonly<{ kind: 'api'; target: string }>
  | Readonly<{ kind: 'refuse'; status: number; message: string }>;

const NAME = '[\\w.-]+';
/** A user name can be an email address. */
const USER = '[\\w.@+-]+';

/**
 * The allowlist of Engine API requests. It limits what a bug in the page can do, by excluding images, builds, secret
 * values other than a stack's variables, and the creation of standalone containers, which could be privileged.
 */
const CALLS: Readonly<Record<string, readonly string[]>> = {
  GET: [
    'nodes|services|tasks|autoscale|routes|problems|events|networks|volumes|secrets|configs',
    'cluster/(load|maintenance|operations|server-loss|task-summary|task-page|volumes)',
    'cluster/(alert-sinks|backups|floating-addresses|volume-replacements)',
    'cluster/(backup-schedule|disk-usage|ingress|service-usage|usage-history|volume-locations)',
    'containers/json',
    'logs|local-tasks',
    'users|tokens',
    `git|stacks/${NAME}/git`,
    `services/${NAME}(/logs|/autoscale|/explain|/failures)?`,
    `(tasks|containers)/${NAME}/logs`,
    `containers/${NAME}/(written-files|hidden-files)`,
    `nodes/${NAME}(/drain)?`,
    `stacks/${NAME}/releases(/\\d+)?`,
    `stacks/${NAME}/(values|volumes)`,
    `exec/${NAME}/(json|ws)`,
    // Image names can contain slashes, ports and tags.
    'distribution/[\\w.:/@-]+/(json|volumes)',
    'cluster/(bind-sources|replication|volume-locations)',
  ],
  POST: [
    `(services|nodes)/${NAME}/update`,
    '(services|networks|volumes|secrets|configs)/create',
    'services/check',
    'cluster/(backup-schedule(/run)?|volume-replacements)',
    `cluster/alert-sinks/${NAME}/test`,
    `stacks/${NAME}/(releases|rollback|check|values|binds/compare|binds/prepare)`,
    `cluster/volume-locations/${NAME}`,
    `volumes/${NAME}/expand`,
    `git/host-key|stacks/${NAME}/git(/(approve|sync|pause|resume))?`,
    `containers/${NAME}/exec`,
    `exec/${NAME}/resize`,
    '(users|tokens)/create',
    `users/${USER}/(update|link|unbind)`,
  ],
  DELETE: [
    `(services|networks|volumes|secrets|configs|containers)/${NAME}`,
    `users/${USER}`,
    `tokens/${NAME}`,
    `stacks/${NAME}/git`,
    `nodes/${NAME}/volumes/${NAME}`,
    `stacks/${NAME}/releases`,
  ],
};
const PATTERNS = new Map(
  Object.entries(CALLS).map(([method, calls]) => [method, new RegExp(`^(${calls.join('|')})$`)]),
);

/**
 * Matches the names of servable files. No path component can start or end with a dot, which prevents path traversal.
 */
const FILE =
  /^(?:(?:web|shared|lib)\/(?:[\w-]+(?:\.[\w-]+)*\/)*)?[\w-]+(?:\.[\w-]+)*\.(?:js|css|html|svg)$/;

/** Routes a request to a file or to the Engine API. `path` is relative to the page and has no leading slash. */
export function routeOf(method: string, path: string, query: string): PageRoute {
  if (path.startsWith('api/')) {
    const call = path.slice('api/'.length);
    const isKnown = PATTERNS.get(method)?.test(call) ?? false;
    if (!isKnown || call.split('/').some((part) => /^\.*$/.test(part))) {
      return refuse(403, `the dashboard does not allow the request ${method} /${call}`);
    }
    return { kind: 'api', target: query === '' ? `/${call}` : `/${call}?${query}` };
  }
  if (method !== 'GET') return refuse(405, `cannot ${method} a file`);
  const name = path || 'index.html';
  return FILE.test(name) ? { kind: 'file', name } : refuse(404, 'page not found');
}

function refuse(status: number, message: string): PageRoute {
  return { kind: 'refuse', status, message };
}

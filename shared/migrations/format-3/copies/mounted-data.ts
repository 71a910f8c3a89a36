// Lists the local volumes and host paths that can have a record. A name that is missed here gets its record from the leader
// once the migration is committed, so the rules omit the rare cases.
import type { Mount, Service, TaskSpec } from '../../../gen/shoal/v1/objects.ts';
import { PLACE_VOLUME_LABEL } from '../../../labels/names.ts';

const anyOf = (...patterns: string[]): RegExp => new RegExp(patterns.join('|'));

const SYSTEM_PATH = anyOf(
  '^/(etc|etc/ssl|lib|tmp|usr|usr/(lib|share|src)|var|var/(lib|log|tmp))?$',
  '^/etc/(group|hostname|hosts|localtime|machine-id|os-release|passwd|resolv\\.conf|timezone)$',
  '^/(boot|dev|proc|sys|etc/ssl/certs|var/run|var/lock|tmp/\\.X11-unix)(/|$)',
  '^/run(?!/media(/|$))(/|$)',
  '^/var/lib/docker(?!/volumes/.)(/|$)',
  '^(/usr)?/lib/((firmware|modules|os-release|systemd)(/|$)|\\w+-linux-gnu)',
  '^/usr/share/(ca-certificates|fonts|locale|zoneinfo)(/|$)',
  '^/usr/src/(linux-|kernels)',
  '\\.sock(et)?$',
);

const SCRATCH_TARGET = anyOf(
  '^/(run|var/run|var/lock|var/log|var/cache)(/|$)',
  '^/(dev|var/lib/(apt|dpkg|nginx|php))$',
  '/(node_modules|site-packages|dist-packages|\\.yarn|\\.pnpm-store|\\.next|\\.nuxt)$',
  '^(?!.*/(uploads?|media|data|files)/).*/(_?logs|log|\\.?tmp|temp|caches|\\.?cache|__pycache__|\\.npm)$',
  '\\.sock(et)?$',
);

export function isHostPath(name: string): boolean {
  return name.startsWith('/');
}

/** Reports whether the managers record the copies of a service, which a global service and a cache do not need. */
export function hasRecords({ spec, previousSpec }: Service): boolean {
  const isReplicated = spec?.mode?.$case === 'replicated' || spec?.mode?.$case === 'replicatedJob';
  return (
    isReplicated &&
    spec.labels[PLACE_VOLUME_LABEL]?.trim() !== 'ignore' &&
    [spec, previousSpec].some((one) => one?.task?.container?.mounts.some(sourceOf))
  );
}

/** Returns the names that a slot mounts with a task spec, and whether it can write to each. */
export function mountedData(
  { id, spec }: Service,
  task: TaskSpec | undefined,
  slot: number,
): Map<string, boolean> {
  const values: Record<string, string | undefined> = {
    'Service.ID': id,
    'Service.Name': spec?.name,
    // The agents number the slots of a job from 0.
    'Task.Slot': String(spec?.mode?.$case === 'replicatedJob' ? slot - 1 : slot),
  };
  const names = new Map<string, boolean>();
  for (const mount of task?.container?.mounts ?? []) {
    const name = sourceOf(mount).replace(
      /\{\{\s*\.([\w.]+)\s*\}\}/g,
      (all, key) => values[key] ?? all,
    );
    if (name !== '' && !name.includes('{{')) names.set(name, names.get(name) || !mount.readOnly);
  }
  return names;
}

/** Returns the name or template of a mount's data, or an empty string. */
function sourceOf({ type, source, target, readOnly, volume }: Mount): string {
  const { driver = '', driverOptions: options = {} } = volume ?? {};
  const isLocal = type === 'volume' && ['', 'local'].includes(driver);
  if (isLocal && Object.keys(options).length === 0) return source;
  const isBound = isLocal && /(^|,)\s*r?bind\s*(,|$)/.test(options.o ?? '');
  const given = type === 'bind' ? source : isBound ? (options.device ?? '') : '';
  if (readOnly || !isHostPath(given)) return '';
  const path = normalized(given);
  return SYSTEM_PATH.test(path) || SCRATCH_TARGET.test(normalized(target)) ? '' : path;
}

function normalized(path: string): string {
  const parts: string[] = [];
  for (const part of path.split('/')) {
    if (part === '..') parts.pop();
    else if (part !== '' && part !== '.') parts.push(part);
  }
  return `/${parts.join('/')}`;
}

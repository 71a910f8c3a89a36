// Finds the labels of metric sources, and replaces the services that they refer to.

import { AUTOSCALE_PREFIX } from '../../labels/names.ts';
import { LIBRARY_NAMES } from './job-queues.ts';
import { isSource } from './keys.ts';

type Labels = Readonly<Record<string, string>>;
type Rename = (name: string) => string;

/**
 * The sources that work the same with a service's full name. HTTP sends the name in the `Host` header, and an existing
 * `redis-list` or `redis-stream` can depend on Redis Cluster redirects, which are not followed from a full name.
 */
const RENAMED_KINDS: readonly string[] = [...LIBRARY_NAMES, 'nats'];
/** With these settings, the name is verified against a certificate, or is not that of the source. */
const NAME_KEEPING_LEAVES = ['tls', 'ca-secret', 'certificate-secret', 'sentinel'];

/** Returns the labels with other host names for the sources that have one address and use no TLS. */
export function withSourceHosts(labels: Labels, rename: Rename): Labels {
  return mapped(labels, (label, value) => {
    const { kind, leaf } = settingOf(label) ?? { kind: '', leaf: '' };
    if (!RENAMED_KINDS.includes(kind) || !['address', 'url'].includes(leaf)) return value;
    const isSet = (other: string) =>
      (labels[label.slice(0, -leaf.length) + other] ?? 'false') !== 'false';
    if (NAME_KEEPING_LEAVES.some(isSet)) return value;
    return value.replace(
      /^((?:redis|nats):\/\/)?([\w-]+)(:\d+)?$/,
      (_, scheme = '', host, port = '') => `${scheme}${rename(host)}${port}`,
    );
  });
}

/** Reports whether the labels configure a metric source. */
export function hasSourceLabels(labels: Labels): boolean {
  return Object.keys(labels).some((label) => settingOf(label) !== undefined);
}

function settingOf(label: string): Readonly<{ kind: string; leaf: string }> | undefined {
  if (!label.startsWith(AUTOSCALE_PREFIX)) return undefined;
  const [kind = '', ...rest] = label.slice(AUTOSCALE_PREFIX.length).split('.');
  return isSource(kind) ? { kind, leaf: rest.at(-1) ?? '' } : undefined;
}

function mapped(labels: Labels, change: (label: string, value: string) => string): Labels {
  return Object.fromEntries(
    Object.entries(labels).map(([label, value]) => [label, change(label, value)]),
  );
}

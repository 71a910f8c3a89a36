import { DnsStatus } from '../../../shared/gen/shoal/v1/dns.ts';
import type { Cluster } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { contendedWrite } from '../../model/loop/contended-write.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';

const EMPTY = DnsStatus.fromPartial({});

export function statusOf(view: ReadView): DnsStatus {
  return view.cluster()?.dns ?? EMPTY;
}

/** Stores a change of the status, if there is one. The names in `adopted` leave the list of names to adopt. */
export function changeStatus(
  deps: LeaderDeps,
  change: (status: DnsStatus) => Partial<DnsStatus>,
  signal: AbortSignal,
  adopted: readonly string[] = [],
): Promise<void> {
  const { store, writer } = deps;
  return contendedWrite(deps, signal, async () => {
    const [cluster, before] = [store.cluster(), statusOf(store)];
    const after = { ...before, ...change(before) };
    if (cluster === undefined || (adopted.length === 0 && sameValue(before, after))) return;
    const dns = sameValue(after, EMPTY) ? undefined : after;
    await writer.write(
      [updateAction('cluster', { ...withoutAdopting(cluster, adopted), dns })],
      signal,
    );
  });
}

function withoutAdopting(cluster: Cluster, hosts: readonly string[]): Cluster {
  const { spec } = cluster;
  if (spec?.dns === undefined) return cluster;
  const adopting = spec.dns.adopting.filter((host) => !hosts.includes(host));
  return { ...cluster, spec: { ...spec, dns: { ...spec.dns, adopting } } };
}

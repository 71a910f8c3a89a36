import type { ListRequest } from '../../../../shared/gen/shoal/v1/control.ts';
import { Node } from '../../../../shared/gen/shoal/v1/objects.ts';
import { type Call, empty, isTrue, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { clusterTls } from '../json/cluster.ts';
import { type ClusterTls, nodeJson, nodeSpec, role } from '../json/node.ts';
import { elementsText, jsonList } from '../lists/json-list.ts';
import { type Filters, parseFilters, valuesIn, wordsIn } from '../query/filters.ts';
import { versionOf } from './common.ts';

type Deps = Pick<EngineDeps, 'access' | 'clock'>;

const NODE_FILTERS = ['id', 'label', 'node.label', 'membership', 'name', 'role'];
/**
 * How long the cluster's TLS information is cached. That information changes during a root CA rotation, and clients
 * poll `GET /nodes` five times a second.
 */
const TLS_INFO_MS = 1000;

export function nodeRoutes(deps: Deps): Route[] {
  const tls = rememberedTls(deps);
  return [
    ['GET /nodes', (call) => list(deps, call, tls)],
    [
      'GET /nodes/{id}',
      async (call) => {
        const control = deps.access.control(call.caller, call.reads);
        const node = await control.get('node', call.params.id ?? '', call.signal);
        return json(nodeJson(node, await tls(call)));
      },
    ],
    ['POST /nodes/{id}/update', (call) => update(deps, call)],
    ['DELETE /nodes/{id}', (call) => remove(deps, call)],
  ];
}

async function list(deps: Deps, call: Call, tls: TlsReader): Promise<Reply> {
  const filters = parseFilters(call.query, NODE_FILTERS);
  const control = deps.access.control(call.caller, call.reads);
  // No node is ever pending, because a join without a token is rejected.
  const membership = wordsIn(filters, 'membership', ['accepted', 'pending']);
  if (membership.length > 0 && !membership.includes('accepted')) return json([]);
  let shownTls: ClusterTls | undefined;
  const parts = control.listParts('node', nodeListRequest(filters), call.signal);
  return jsonList(parts, async ({ entries, decode }) => {
    const known = shownTls ?? (await tls(call));
    shownTls = known;
    return elementsText(entries.map((entry) => nodeJson(decode(entry), known)));
  });
}

export function nodeListRequest(filters: Filters): Partial<ListRequest> {
  return {
    ids: valuesIn(filters, 'id'),
    names: valuesIn(filters, 'name'),
    labels: valuesIn(filters, 'label'),
    nodeLabels: valuesIn(filters, 'node.label'),
    roles: wordsIn(filters, 'role', ['worker', 'manager']).map((word) =>
      role.decode(word, 'filter role'),
    ),
  };
}

async function update(deps: Deps, call: Call): Promise<Reply> {
  const spec = nodeSpec.decode(await call.json(), '');
  const version = versionOf(call, 'node');
  const control = deps.access.control(call.caller);
  const { id } = await control.get('node', call.params.id ?? '');
  await control.update({
    id,
    version,
    object: { kind: { $case: 'node', value: Node.fromPartial({ id, spec }) } },
    rollback: false,
    registryAuthFrom: '',
  });
  return empty();
}

async function remove(deps: Deps, call: Call): Promise<Reply> {
  const control = deps.access.control(call.caller);
  const { id } = await control.get('node', call.params.id ?? '');
  await control.remove('node', id, isTrue(call.query.get('force')));
  return empty();
}

type TlsReader = (call: Pick<Call, 'caller' | 'reads' | 'signal'>) => Promise<ClusterTls>;

/** Returns a reader for the cluster's TLS information that caches it for `TLS_INFO_MS`. */
function rememberedTls(deps: Deps): TlsReader {
  let known: { tls: ClusterTls; atMs: number } | undefined;
  return async ({ caller, reads, signal }) => {
    const nowMs = deps.clock.monotonicMs();
    if (known !== undefined && nowMs - known.atMs <= TLS_INFO_MS) return known.tls;
    const info = await deps.access.control(caller, reads).getCluster(signal);
    const tls = {
      info: clusterTls(info.cluster),
      rootDigest: info.rootDigest,
      issuerDigest: info.signingRootDigest,
    };
    // Do not cache a stale read, which can be arbitrarily old.
    if (!reads.stale) known = { tls, atMs: nowMs };
    return tls;
  };
}

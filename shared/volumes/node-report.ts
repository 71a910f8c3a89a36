import { Limiter } from '../async/limiter.ts';
import type { Clock } from '../clock.ts';
import { messageOf, ShoalError } from '../errors.ts';
import type { TaskContainer } from '../gen/shoal/v1/control.ts';
import type { Node } from '../gen/shoal/v1/objects.ts';
import { flag, int64, list, maybe, struct, text, textMap, texts } from '../json/codec.ts';
import { asString, jsonFields, parseJson } from '../json/fields.ts';
import { joinHostPort } from '../model/network/host-port.ts';
import { peerAddress } from '../model/network/mesh.ts';
import { isDown } from '../model/node/down.ts';

/** The route on which a node reports its volumes to managers. */
export const VOLUME_REPORT_PATH = '/volume-report';

/** `mounted` covers only cluster volumes, `names` adds the host's own volumes, and `sizes` also measures those. */
export type ReportDetail = 'mounted' | 'names' | 'sizes';

/** Distinguishes a node's volume from an earlier or a later one with the same name. */
export type VolumeInstance = {
  /** By the node's clock. It never changes. */
  createdAtMs: number;
  /** The time since the creation, which does not depend on the offset between the clocks of two hosts. */
  ageMs: number;
  copyId: string;
  /** The name that the volume had before it was set aside, or an empty string. */
  setAsideFrom: string;
  hasStandaloneUser: boolean;
};
export type HostVolume = {
  name: string;
  driver: string;
  labels: Record<string, string>;
  /** Undefined until the volume has been measured, and for a device or plugin volume. */
  usedBytes: number | undefined;
  problem: string;
  /** Set for a copy that a move or a newer copy has replaced. */
  isOutdated?: boolean | undefined;
  /** Set if the files are on a device, on a file server or in the storage of a plugin. */
  isExternal?: boolean | undefined;
  /** Set for a bind that has only its shipped files, and for an empty volume of an image. */
  isUnwritten?: boolean | undefined;
  instance?: VolumeInstance | undefined;
};
export type MountedVolume = {
  id: string;
  name: string;
  sizeBytes: number;
  usedBytes: number;
  freeBytes: number;
};
export type VolumeReport = {
  own: HostVolume[];
  mounted: MountedVolume[];
  warnings: string[];
  /**
   * For each container that can write to several volumes, the names of its local volumes and the ids of its cluster volumes.
   * Undefined if the node cannot back up several volumes in one pause.
   */
  writtenTogether?: string[][] | undefined;
};

export const volumeReportJson = struct<VolumeReport>({
  own: [
    'Own',
    list(
      struct<HostVolume>({
        name: ['Name', text],
        driver: ['Driver', text],
        labels: ['Labels', textMap],
        usedBytes: ['UsedBytes', maybe(int64)],
        problem: ['Problem', text],
        isOutdated: ['Outdated', maybe(flag)],
        isExternal: ['External', maybe(flag)],
        isUnwritten: ['Unwritten', maybe(flag)],
        instance: [
          'Instance',
          maybe(
            struct<VolumeInstance>({
              createdAtMs: ['CreatedAtMs', int64],
              ageMs: ['AgeMs', int64],
              copyId: ['CopyID', text],
              setAsideFrom: ['SetAsideFrom', text],
              hasStandaloneUser: ['StandaloneUser', flag],
            }),
          ),
        ],
      }),
    ),
  ],
  mounted: [
    'Mounted',
    list(
      struct<MountedVolume>({
        id: ['ID', text],
        name: ['Name', text],
        sizeBytes: ['SizeBytes', int64],
        usedBytes: ['UsedBytes', int64],
        freeBytes: ['FreeBytes', int64],
      }),
    ),
  ],
  warnings: ['Warnings', texts],
  writtenTogether: ['WrittenTogether', maybe(list(texts))],
});

export type NodeResponse = Readonly<{ status: number; chunks: AsyncIterable<Uint8Array | string> }>;
/** Sends a request to the server that a node runs for managers. Aborting the signal also ends the response. */
export type NodeGet = (
  node: TaskContainer,
  path: string,
  signal: AbortSignal,
  method?: 'GET' | 'POST',
  body?: () => AsyncIterable<Uint8Array>,
) => Promise<NodeResponse>;

/** A node's report, or the reason why there is none. */
export type NodeReport = Readonly<{
  nodeId: string;
  hostname: string;
  report?: VolumeReport;
  problem?: string;
}>;

const TIMEOUT_MS = 5_000;
const CONCURRENT_NODES = 128;
const MAX_RESPONSE_BYTES = 8 << 20;

export function locationOf(node: Node): TaskContainer {
  const { id, description } = node;
  const [host, port] = [peerAddress(node), description?.imagePort ?? 0];
  const address = host === '' || port === 0 ? '' : joinHostPort(host, port);
  return { nodeId: id, nodeName: description?.hostname || id, address, containerId: '' };
}

/** Requests the reports of nodes within one deadline. Nodes that are down are not contacted. */
export async function collectReports(
  { get, clock }: Readonly<{ get: NodeGet; clock: Clock }>,
  nodes: readonly Node[],
  detail: ReportDetail,
  signal: AbortSignal,
  timeoutMs = TIMEOUT_MS,
): Promise<NodeReport[]> {
  const limiter = new Limiter(CONCURRENT_NODES);
  const deadline = new AbortController();
  const timer = clock.after(timeoutMs, () =>
    deadline.abort(new Error(`no response within ${timeoutMs / 1000} s`)),
  );
  const request = async (node: Node): Promise<NodeReport> => {
    const location = locationOf(node);
    const from = { nodeId: node.id, hostname: location.nodeName };
    if (isDown(node)) return { ...from, problem: 'the node is down' };
    const within = AbortSignal.any([signal, deadline.signal]);
    try {
      const body = await limiter.run(async () => {
        const response = await get(location, `${VOLUME_REPORT_PATH}?detail=${detail}`, within);
        await checkResponse(response);
        return bodyOf(response);
      }, within);
      return { ...from, report: volumeReportJson.decode(parseJson(body), '') };
    } catch (error) {
      const cause = within.aborted ? within.reason : error;
      return { ...from, problem: messageOf(cause) };
    }
  };
  try {
    return await Promise.all(nodes.map(request));
  } finally {
    timer.cancel();
  }
}

/** Throws unless the request succeeded. The status 404 means that the node's release does not have the route yet. */
export async function checkResponse(response: NodeResponse): Promise<void> {
  if (response.status === 200) return;
  const message = asString(jsonFields(await bodyOf(response)).message);
  if (response.status === 404)
    throw new ShoalError('unimplemented', 'the node runs an older version of Shoal: upgrade it');
  throw new Error(message || `the node responded with status ${response.status}`);
}

export async function bodyOf({ chunks }: NodeResponse): Promise<string> {
  const parts: Uint8Array[] = [];
  let sizeBytes = 0;
  for await (const chunk of chunks) {
    const part = Buffer.from(chunk);
    sizeBytes += part.length;
    if (sizeBytes > MAX_RESPONSE_BYTES) throw new Error("the node's response is too large");
    parts.push(part);
  }
  return Buffer.concat(parts).toString();
}

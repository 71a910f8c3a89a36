// Asks a task's node what a move would interrupt or delete.
import type { Clock } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { flag, int64, list, struct, text, texts } from '../../../shared/json/codec.ts';
import { parseJson } from '../../../shared/json/fields.ts';
import {
  LONG_CONNECTION_MS,
  LONG_CONNECTIONS_PATH,
} from '../../../shared/model/container/long-connections.ts';
import {
  unmountedDataText,
  writtenFilesPath,
} from '../../../shared/model/container/written-files.ts';
import {
  bodyOf,
  checkResponse,
  locationOf,
  type NodeGet,
} from '../../../shared/volumes/node-report.ts';
import type { ReadView } from '../../store/types.ts';

/** Returns why a task must not move by default, or undefined if its node has confirmed that it can. It never rejects. */
export type InspectTask = (task: Task, signal: AbortSignal) => Promise<string | undefined>;

type Deps = Readonly<{
  store: Pick<ReadView, 'get'>;
  clock: Clock;
  getFromNode: NodeGet;
  traffic: {
    recent(serviceId: string, windowMs: number): Readonly<{ concurrent: number }> | undefined;
  };
}>;

const TIMEOUT_MS = LONG_CONNECTION_MS + 20_000;
/** One WebSocket or stream keeps the mean number of requests in progress at 1. The margin allows for a late sample. */
const MAX_CONCURRENT = 0.5;

const connectionsJson = struct<{ Proxied: number; Direct: number }>({
  Proxied: ['Proxied', int64],
  Direct: ['Direct', int64],
});
const directoryJson = struct<{ Path: string; Files: number; SizeBytes: number }>({
  Path: ['Path', text],
  Files: ['Files', int64],
  SizeBytes: ['SizeBytes', int64],
});
const filesJson = struct<{
  Directories: ReturnType<typeof directoryJson.decode>[];
  Volumes: string[];
  EmptyVolumes: string[];
  Complete: boolean;
}>({
  Directories: ['Directories', list(directoryJson)],
  Volumes: ['Volumes', texts],
  EmptyVolumes: ['EmptyVolumes', texts],
  Complete: ['Complete', flag],
});

export function taskInspector(deps: Deps): InspectTask {
  return async (task, signal) => {
    const late = new AbortController();
    const timer = deps.clock.after(TIMEOUT_MS, () => late.abort(new Error('no response in time')));
    try {
      return await inspect(deps, task, AbortSignal.any([signal, late.signal]));
    } catch (error) {
      return `cannot be checked: ${messageOf(error)}`;
    } finally {
      timer.cancel();
    }
  };
}

async function inspect(
  { store, getFromNode, traffic }: Deps,
  { nodeId, serviceId, status }: Task,
  signal: AbortSignal,
): Promise<string | undefined> {
  const [node, containerId] = [store.get('node', nodeId), status?.container?.containerId];
  if (node === undefined || !containerId) return 'has no known container';
  const read = async (path: string) => {
    const response = await getFromNode(locationOf(node), path, signal);
    await checkResponse(response);
    return parseJson(await bodyOf(response));
  };
  const query = new URLSearchParams({ container: containerId });
  const open = connectionsJson.decode(await read(`${LONG_CONNECTIONS_PATH}?${query}`), '');
  if (open.Direct > 0) return 'has long connections';
  // A proxy reuses a connection for many short requests, and only its own count distinguishes those from a stream.
  const concurrent = traffic.recent(serviceId, LONG_CONNECTION_MS)?.concurrent ?? Infinity;
  if (open.Proxied > 0 && concurrent > MAX_CONCURRENT) return 'may have long connections';
  // The files are read last, so that the result is as recent as possible.
  return unmountedDataText(filesJson.decode(await read(writtenFilesPath(containerId)), ''), []);
}

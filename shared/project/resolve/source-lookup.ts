import {
  type BindSourcesJson,
  MAX_BIND_SOURCES,
  type NodeSourcesJson,
} from '../../docker/api/bind-sources.ts';
import type { ClusterReader } from './client.ts';

/** Keeps a request below the server's limit for the size of HTTP headers. */
const MAX_QUERY_CHARS = 8_000;

export type FoundSources = Omit<BindSourcesJson, 'Features'>;

/** Asks a manager which nodes have the given paths and volumes. */
export async function lookUpSources(
  engine: ClusterReader,
  sources: readonly string[],
): Promise<FoundSources> {
  let batch: string[] = [];
  const batches = [batch];
  for (const source of sources) {
    const parameter = `source=${encodeURIComponent(source)}`;
    const isTooLong = batch.join('&').length + parameter.length > MAX_QUERY_CHARS;
    if (batch.length === MAX_BIND_SOURCES || isTooLong) {
      batch = [];
      batches.push(batch);
    }
    batch.push(parameter);
  }
  const responses: BindSourcesJson[] = [];
  for (const each of batches)
    responses.push(await engine.get(`/cluster/bind-sources?${each.join('&')}`));
  const Nodes = merged(responses.flatMap((one) => one.Nodes ?? []));
  const VolumeNodes = merged(responses.flatMap((one) => one.VolumeNodes ?? []));
  return {
    ...(responses[0]?.Nodes && { Nodes }),
    ...(VolumeNodes.length > 0 && {
      VolumeNodes,
      RecordedVolumes: responses.flatMap((one) => one.RecordedVolumes ?? []),
    }),
  };
}

/** Returns one entry for each node, with the sources of all responses. */
function merged(entries: readonly NodeSourcesJson[]): NodeSourcesJson[] {
  return [...Map.groupBy(entries, ({ ID }) => ID).values()].map((parts) =>
    Object.assign({}, ...parts, {
      Sources: Object.assign({}, ...parts.map(({ Sources }) => Sources)),
      EmptyPaths: parts.flatMap(({ EmptyPaths = [] }) => EmptyPaths),
      FileServerPaths: parts.flatMap(({ FileServerPaths = [] }) => FileServerPaths),
    }),
  );
}

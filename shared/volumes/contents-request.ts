// The request with which a manager asks a node what its storage holds at this moment.
import type { HeldStorage, NodeContents } from '../gen/shoal/v1/objects.ts';
import { flag, list, struct, text } from '../json/codec.ts';

/**
 * `files=1` adds the files outside the containers' mounts. Each `ready=MS:CONTAINER` adds those that one container has written
 * since it became ready. Each `since=MS:VOLUME` asks whether a volume has changed since a time.
 */
export const NODE_CONTENTS_PATH = '/node-contents';

export type ContentsQuery = Readonly<{
  withFiles?: boolean;
  readyMs?: ReadonlyMap<string, number>;
  sinceMs?: ReadonlyMap<string, number>;
}>;

export function contentsTarget({ withFiles, readyMs, sinceMs }: ContentsQuery): string {
  const query = new URLSearchParams(withFiles ? { files: '1' } : {});
  for (const [id, atMs] of readyMs ?? []) query.append('ready', `${atMs}:${id}`);
  for (const [volume, atMs] of sinceMs ?? []) query.append('since', `${atMs}:${volume}`);
  return `${NODE_CONTENTS_PATH}?${query}`;
}

export function parseContentsQuery(query: URLSearchParams): ContentsQuery {
  const timesOf = (key: string) =>
    new Map(
      query.getAll(key).flatMap((entry) => {
        const [, atMs, name] = /^(\d+):(.+)$/.exec(entry) ?? [];
        return name === undefined ? [] : [[name, Number(atMs)] as const];
      }),
    );
  return { withFiles: query.has('files'), readyMs: timesOf('ready'), sinceMs: timesOf('since') };
}

export const nodeContentsJson = struct<NodeContents>({
  storage: [
    'Storage',
    list(
      struct<HeldStorage>({
        kind: ['Kind', text],
        name: ['Name', text],
        content: ['Content', text],
        isOpen: ['Open', flag],
        isSetAside: ['SetAside', flag],
        service: ['Service', text],
        container: ['Container', text],
        isUnchanged: ['Unchanged', flag],
      }),
    ),
  ],
  problem: ['Problem', text],
});

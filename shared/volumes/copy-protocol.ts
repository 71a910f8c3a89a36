// The calls with which the leader moves a local volume between nodes. See agent/containers/volume/README.md.
import { flag, int64, list, maybe, struct, text, textMap, words } from '../json/codec.ts';

/** The routes that nodes serve to managers. Their arguments are query parameters. */
export const COPY_PATHS = {
  facts: '/volume-copy/facts',
  grant: '/volume-copy/grant',
  receive: '/volume-copy/receive',
  image: '/volume-copy/image',
  activate: '/volume-copy/activate',
  retire: '/volume-copy/retire',
  discard: '/volume-copy/discard',
  collect: '/volume-copy/collect',
  /** Deletes the volume if it was created at `createdAtMs`. */
  delete: '/volume-copy/delete',
  /**
   * Prepares a copy from the archive in the body if there are `labels`, from the volume `from`, or else an empty one. With
   * `into`, it unpacks the archive into the replicated volume with that id instead.
   */
  fill: '/volume-copy/fill',
  /** Puts such a copy in place, and renames the present volume to `setAside`. */
  swap: '/volume-copy/swap',
  /** Renames the present volume to `setAside`, because a replicated volume takes its name. */
  setAside: '/volume-copy/set-aside',
} as const;

export type SwapResult = 'replaced' | 'was-empty' | 'missing';

export const swapResultJson = words<SwapResult>({
  replaced: 'replaced',
  'was-empty': 'was-empty',
  missing: 'missing',
});

/** The routes with which the leader carries data over on one node. The parameter `carry` is a `NodeCarry` in JSON. */
export const CARRY_PATHS = {
  /** Returns whether the target has data, as a JSON boolean. */
  occupied: '/volume-carry/occupied',
  /** Runs the first pass, during which the source can change. */
  copy: '/volume-carry/copy',
  /** Runs the final pass, and puts the copy in place. */
  finish: '/volume-carry/finish',
  /** Removes what the passes have staged. */
  discard: '/volume-carry/discard',
} as const;

/** A copy from a volume or a host directory to another one on the same node. Only a host path starts with `/`. */
export type NodeCarry = {
  /** Becomes the copy id of the new volume. */
  id: string;
  from: string;
  fromSubpath: string;
  /** If set, the source is the anonymous volume that this task's container mounts at the path `from`. */
  fromTaskId: string;
  to: string;
  toSubpath: string;
  /** The labels of the new volume. */
  labels: Record<string, string>;
  /** If true, a target that has data is renamed. Otherwise, it fails the copy. */
  setsAside: boolean;
  /** If set, the source or the target is the replicated volume with this id, which the node has claimed. */
  fromClusterId?: string | undefined;
  toClusterId?: string | undefined;
};

export const nodeCarryJson = struct<NodeCarry>({
  id: ['ID', text],
  from: ['From', text],
  fromSubpath: ['FromSubpath', text],
  fromTaskId: ['FromTaskID', text],
  to: ['To', text],
  toSubpath: ['ToSubpath', text],
  labels: ['Labels', textMap],
  setsAside: ['SetsAside', flag],
  fromClusterId: ['FromClusterID', maybe(text)],
  toClusterId: ['ToClusterID', maybe(text)],
});

/** The ALPN protocol with which a node reads a volume from another node. It shares a port with image transfers. */
export const VOLUME_COPY_PROTOCOL = 'shoal-volume-copy';

/** A node's volume with a given name. */
export type VolumeFacts = Readonly<{
  isPresent: boolean;
  /** False if the volume has driver options or belongs to a plugin. */
  isPlain: boolean;
  /** Empty if the volume has no copy id. */
  copyId: string;
  /** If the volume is a retired copy, the name of the node that received its data. Otherwise it is empty. */
  movedTo: string;
  isEmpty: boolean;
  /** Set for a bind that has only its shipped files, and for an empty volume of an image. */
  isUnwritten?: boolean | undefined;
  usedBytes: number;
  /** The space that the node can give to a new copy. It is also set if the volume is missing. */
  freeBytes: number;
  /** `taskId` is empty for a standalone container. */
  runningContainers: readonly Readonly<{ name: string; taskId: string }>[];
}>;

export const volumeFactsJson = struct<
  Omit<VolumeFacts, 'runningContainers'> & { runningContainers: { name: string; taskId: string }[] }
>({
  isPresent: ['Present', flag],
  isPlain: ['Plain', flag],
  copyId: ['CopyID', text],
  movedTo: ['MovedTo', text],
  isEmpty: ['Empty', flag],
  isUnwritten: ['Unwritten', maybe(flag)],
  usedBytes: ['UsedBytes', int64],
  freeBytes: ['FreeBytes', int64],
  runningContainers: [
    'RunningContainers',
    list(
      struct<{ name: string; taskId: string }>({ name: ['Name', text], taskId: ['TaskID', text] }),
    ),
  ],
});

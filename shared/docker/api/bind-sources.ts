/** The state of a path or a volume on a node. A volume is `written` if it differs from the files that were shipped, or if it belongs to an image and is not empty. */
export type SourceState = 'present' | 'written' | 'missing' | 'unknown';

/** The states of the requested paths and volumes on one node, by path or volume name. */
export type SourceStatesJson = Readonly<Record<string, SourceState>>;

export type NodeSourcesJson = Readonly<{
  ID: string;
  Hostname: string;
  /** Empty if the node did not respond. */
  Sources: SourceStatesJson;
  /** The present paths that are empty directories. */
  EmptyPaths?: readonly string[];
  /** The paths that are on a file server. */
  FileServerPaths?: readonly string[];
  /** The reason why the node did not respond. */
  Problem?: string;
  /** Set if the node is down. */
  Down?: true;
}>;

/** The response of `GET /cluster/bind-sources`. */
export type BindSourcesJson = Readonly<{
  /** The version-gated features that the cluster can use. */
  Features: readonly string[];
  /** Absent if the caller lacks the hosts permission. */
  Nodes?: readonly NodeSourcesJson[];
  /** Replaces `Nodes` for an operator without that permission, and has only the volumes in the operator's scope. */
  VolumeNodes?: readonly NodeSourcesJson[];
  /** The existing volumes in `VolumeNodes` whose nodes the managers have recorded. */
  RecordedVolumes?: readonly string[];
}>;

/** Maximum number of sources in one request. */
export const MAX_BIND_SOURCES = 32;

/** The route on which a node reports the states of sources to managers. */
export const NODE_SOURCES_PATH = '/bind-sources';

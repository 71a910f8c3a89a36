import type {
  AgentMessage,
  AttachNetworkRequest,
  AttachNetworkResponse,
  DetachNetworkRequest,
  ManagerMessage,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { LogPublication } from '../../../shared/gen/shoal/v1/logs.ts';

/** A session stream to one manager. */
export interface SessionStream {
  send(message: AgentMessage): Promise<void>;
  /** Messages from the manager, which can be iterated only once. Throws ShoalError if the stream breaks. */
  readonly messages: AsyncIterable<ManagerMessage>;
  cancel(): void;
}

/** Connects to managers. A target is `host:port` or `unix:///path`. */
export interface ManagerLink {
  open(target: string): SessionStream;
  publish(
    target: string,
    publications: AsyncIterable<LogPublication>,
    signal: AbortSignal,
  ): Promise<void>;
  attachNetwork(target: string, request: AttachNetworkRequest): Promise<AttachNetworkResponse>;
  detachNetwork(target: string, request: DetachNetworkRequest): Promise<void>;
  close(): void;
}

import { invariantViolation } from './invariant.ts';
import { malformed, Reader, Writer } from './wire.ts';

const FORMAT = 1;
const OPEN = 0;
const WRITE = 1;
/**
 * Minimum encoded sizes in a snapshot. A session consists of its id, its `floor` and a count of writes. A write
 * consists of a sequence number and an index.
 */
const MIN_SESSION_BYTES = 3;
const MIN_WRITE_BYTES = 2;

/**
 * The payload that a client puts in a log entry so that a retry is not applied twice. A retry must use the same
 * `session` and `seq`, regardless of the first attempt's outcome and of the member that it is sent through.
 */
export type SessionCommand =
  /** Opens a session. Its id is the index of this entry, which makes it unique. */
  | Readonly<{ kind: 'open' }>
  | Readonly<{
      kind: 'write';
      session: number;
      /** Starts at 1 and increases with each new write. A retry reuses the number. */
      seq: number;
      /** The client has the outcome of every write below this number and will not retry them. */
      floor: number;
      data: Uint8Array;
    }>;

export type SessionVerdict =
  | Readonly<{ kind: 'opened'; session: number }>
  | Readonly<{ kind: 'apply'; data: Uint8Array }>
  /** The write was already applied at `index`. The index is undefined if `seq` is below the floor. */
  | Readonly<{ kind: 'repeat'; index: number | undefined }>
  /** The write is not applied. With `no-session`, it may or may not have been applied earlier. */
  | Readonly<{ kind: 'refused'; reason: 'no-session' | 'too-far-ahead' }>;

export type SessionLimits = Readonly<{
  /** At this limit, opening a session evicts the one that wrote least recently. */
  maxSessions: number;
  /** Maximum distance between the sequence number of a session's newest write and the session's `floor`. */
  maxWritesAhead: number;
}>;

type Session = { floor: number; applied: Map<number, number> };

/**
 * Deduplicates proposals inside a replicated state machine (dissertation 6.3), because a forwarded or retried proposal
 * can appear in the log twice. Decisions depend only on the log, so all members agree. The sessions must be included in
 * the state machine's snapshots.
 */
export class Sessions {
  readonly #limits: SessionLimits;
  /** Ordered from least to most recently used. */
  readonly #sessions = new Map<number, Session>();
  #appliedIndex = 0;

  constructor(limits: SessionLimits) {
    this.#limits = limits;
  }

  /** Processes a command. Call it exactly once for each entry that has one, in log order. */
  take(index: number, command: SessionCommand): SessionVerdict {
    if (index <= this.#appliedIndex)
      throw invariantViolation(`entry ${index} was applied to the client sessions twice`);
    this.#appliedIndex = index;
    if (command.kind === 'open') return this.#open(index);
    const { session: id, seq, floor, data } = command;
    const session = this.#sessions.get(id);
    if (session === undefined) return { kind: 'refused', reason: 'no-session' };
    this.#sessions.delete(id);
    this.#sessions.set(id, session);
    raiseFloor(session, floor);
    if (seq < session.floor) return { kind: 'repeat', index: undefined };
    const before = session.applied.get(seq);
    if (before !== undefined) return { kind: 'repeat', index: before };
    if (seq - session.floor >= this.#limits.maxWritesAhead) {
      return { kind: 'refused', reason: 'too-far-ahead' };
    }
    session.applied.set(seq, index);
    return { kind: 'apply', data };
  }

  #open(index: number): SessionVerdict {
    if (this.#sessions.size >= this.#limits.maxSessions) {
      for (const oldest of this.#sessions.keys()) {
        this.#sessions.delete(oldest);
        break;
      }
    }
    this.#sessions.set(index, { floor: 1, applied: new Map() });
    return { kind: 'opened', session: index };
  }

  /** Encodes the sessions for a snapshot. The encoding is deterministic. */
  encode(): Uint8Array {
    const writer = new Writer();
    writer.byte(FORMAT);
    writer.varint(this.#appliedIndex);
    writer.varint(this.#sessions.size);
    for (const [id, { floor, applied }] of this.#sessions) {
      writer.varint(id);
      writer.varint(floor);
      writer.varint(applied.size);
      for (const [seq, index] of applied) {
        writer.varint(seq);
        writer.varint(index);
      }
    }
    return writer.finish();
  }

  /** Decodes the output of `encode`. Throws ShoalError `invalid-argument` if it is malformed. */
  static decode(bytes: Uint8Array, limits: SessionLimits): Sessions {
    const reader = new Reader(bytes);
    if (reader.byte() !== FORMAT) throw malformed('unknown client session format');
    const sessions = new Sessions(limits);
    sessions.#appliedIndex = reader.varint();
    for (let left = reader.count(MIN_SESSION_BYTES); left > 0; left--) {
      const id = reader.varint();
      const session: Session = { floor: reader.varint(), applied: new Map() };
      for (let writes = reader.count(MIN_WRITE_BYTES); writes > 0; writes--) {
        session.applied.set(reader.varint(), reader.varint());
      }
      sessions.#sessions.set(id, session);
    }
    reader.end();
    return sessions;
  }
}

function raiseFloor(session: Session, floor: number): void {
  if (floor <= session.floor) return;
  session.floor = floor;
  for (const seq of session.applied.keys()) if (seq < floor) session.applied.delete(seq);
}

export function encodeSessionCommand(command: SessionCommand): Uint8Array {
  const writer = new Writer(command.kind === 'write' ? command.data.length + 32 : 0);
  writer.byte(FORMAT);
  if (command.kind === 'open') {
    writer.byte(OPEN);
    return writer.finish();
  }
  writer.byte(WRITE);
  writer.varint(command.session);
  writer.varint(command.seq);
  writer.varint(command.floor);
  writer.blob(command.data);
  return writer.finish();
}

/** Decodes a command. Throws ShoalError `invalid-argument` if the input is malformed. */
export function decodeSessionCommand(bytes: Uint8Array): SessionCommand {
  const reader = new Reader(bytes);
  if (reader.byte() !== FORMAT) throw malformed('unknown command format in a Raft entry');
  const command = readCommand(reader);
  reader.end();
  return command;
}

function readCommand(reader: Reader): SessionCommand {
  const kind = reader.byte();
  if (kind === OPEN) return { kind: 'open' };
  if (kind !== WRITE) throw malformed(`unknown command kind ${kind}`);
  const session = reader.varint();
  const seq = reader.varint();
  const floor = reader.varint();
  return { kind: 'write', session, seq, floor, data: reader.blob() };
}

// Managers and agents that exchange assignments through the production encoder and decoder, without a transport.
import { AssignmentAssembler } from '../../../../agent/cluster/session/assignment-assembler.ts';
import { TopicDecoder } from '../../../../agent/cluster/session/topic-decoder.ts';
import { FanOut, type FanOutDeps } from '../../../../manager/nodes/dispatcher/fan-out.ts';
import type { Outbox } from '../../../../manager/nodes/dispatcher/outbox.ts';
import type { Store } from '../../../../manager/store/store.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { type Assignments, ManagerMessage } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Mirror } from './full-assignments.ts';

class Session {
  readonly outbox: Outbox;
  readonly assembler = new AssignmentAssembler();
  isDue = true;

  constructor(outbox: Outbox) {
    this.outbox = outbox;
  }

  flush(): void {
    this.isDue = true;
  }
}

export class Manager {
  readonly store: Store;
  readonly sessions = new Map<string, Session>();
  readonly drains = { waitsFor: () => undefined, revision: 0 };
  readonly fanOut: FanOut;
  readonly stop: () => void;

  constructor(store: Store, clock: Clock, limits: FanOutDeps['limits'] = {}) {
    this.store = store;
    this.fanOut = new FanOut({
      store,
      clock,
      sessions: this.sessions,
      drains: this.drains,
      limits,
    });
    this.stop = store.onCommit((batch) => this.fanOut.committed(batch));
  }
}

export class Agent {
  readonly nodeId: string;
  readonly items: Mirror = new Map();
  manager: Manager | undefined;
  receivedBytes = 0;
  appliedRevision = 0;
  /** The last message, before its frames were decoded. */
  message: Assignments | undefined;
  readonly #decoder = new TopicDecoder();

  constructor(nodeId: string) {
    this.nodeId = nodeId;
  }

  get session(): Session | undefined {
    return this.manager?.sessions.get(this.nodeId);
  }

  connect(manager: Manager): this {
    this.manager?.sessions.delete(this.nodeId);
    this.manager = manager;
    const hello = this.#decoder.hello();
    manager.sessions.set(this.nodeId, new Session(manager.fanOut.openOutbox(this.nodeId, hello)));
    return this;
  }

  /** Reads one message, if one is due. Calls `applied` if the message completes something that the agent applies. */
  read(applied: (update: Assignments) => void = () => undefined): boolean {
    const { session } = this;
    if (session === undefined || !(session.isDue || session.outbox.isSending)) return false;
    if (!session.outbox.isSending) session.isDue = false;
    const bytes = session.outbox.next(this.appliedRevision);
    if (bytes === undefined) return false;
    this.receivedBytes += bytes.length;
    const { message } = ManagerMessage.decode(bytes);
    if (message?.$case !== 'assignments') throw new Error('the message has no assignments');
    this.message = message.value;
    const joined = session.assembler.take(message.value);
    if (joined === undefined) return true;
    const update = this.#decoder.decode(joined);
    if (update.complete) this.items.clear();
    for (const { key, item } of update.changes) {
      if (item === undefined) this.items.delete(key);
      else this.items.set(key, item);
    }
    applied(update);
    return true;
  }

  /** Reads all due messages and returns their total size. */
  readAll(applied?: (update: Assignments) => void): number {
    const before = this.receivedBytes;
    for (let hasRead = true; hasRead; ) hasRead = this.read(applied);
    return this.receivedBytes - before;
  }
}

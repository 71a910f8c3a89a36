import type { VirtualClock } from './clock.ts';
import { type Commands, encodeCommand, OPEN_SESSION } from './kv.ts';
import type { RegisterInput, RegisterOperation } from './linearizability/register.ts';
import type { Answer, Request } from './raft-world.ts';
import type { SeededRandom } from './random.ts';

/** The interface that a manager offers to clients. */
export interface Served {
  readonly isUp: boolean;
  request(request: Request, answer: (answer: Answer) => void): void;
}

export type ClientOptions = Readonly<{
  keys: number;
  /** Longest pause between two calls. */
  thinkMaxMs: number;
  timeoutMs: number;
  /** Maximum number of attempts per call, on any managers. After that, the client gives up. */
  tries: number;
}>;

export type ClientPorts = Readonly<{
  clock: VirtualClock;
  random: SeededRandom;
  commands: Commands;
  managers: () => readonly Served[];
  history: History;
}>;

/**
 * The operations that the clients observed. It uses a logical clock that counts calls and responses, so all times are
 * unique.
 */
export class History {
  readonly operations: RegisterOperation[] = [];
  #now = 0;

  now(): number {
    return ++this.#now;
  }
}

type Call = {
  /** Undefined for a call that opens a session, which is not part of the history. */
  input: RegisterInput | undefined;
  request: Request;
  calledAt: number;
  tries: number;
  /** True if an earlier attempt may have taken effect, or still could. */
  open: boolean;
};

/**
 * A client that makes one call at a time, to any manager. It retries a rejected or lost call with the same sequence
 * number, and records an unknown outcome if it gives up.
 */
export class SimClient {
  readonly #id: number;
  readonly #ports: ClientPorts;
  readonly #options: ClientOptions;
  readonly #seen: number[] = [];
  #session: number | undefined;
  #seq = 0;
  #call: Call | undefined;
  /** Identifies the current attempt. Responses to earlier attempts are ignored. */
  #try = 0;
  #at: Served | undefined;
  #stopped = false;

  constructor(id: number, ports: ClientPorts, options: ClientOptions) {
    this.#id = id;
    this.#ports = ports;
    this.#options = options;
    this.#think();
  }

  /** Stops the client. A call in progress is recorded with an unknown outcome. */
  stop(): void {
    this.#stopped = true;
    this.#try++;
    const call = this.#call;
    if (call !== undefined) this.#giveUp({ ...call, open: true });
  }

  #think(): void {
    const { clock, random } = this.#ports;
    clock.later(random.next() * this.#options.thinkMaxMs, () => {
      if (!this.#stopped) this.#begin();
    });
  }

  #begin(): void {
    const { random, history } = this.#ports;
    const key = random.between(0, this.#options.keys - 1);
    const [input, request] = random.chance(0.4) ? this.#read(key) : this.#write(key);
    this.#call = { input, request, calledAt: history.now(), tries: 0, open: false };
    this.#attempt(this.#call);
  }

  #read(key: number): [RegisterInput, Request] {
    return [
      { kind: 'get', key },
      { kind: 'read', key },
    ];
  }

  #write(key: number): [RegisterInput | undefined, Request] {
    const { random, commands } = this.#ports;
    const session = this.#session;
    if (session === undefined) {
      return [undefined, { kind: 'write', command: 0, data: OPEN_SESSION }];
    }
    const kind = random.chance(0.5) ? 'put' : 'cas';
    const expected = this.#seen[key] ?? 0;
    const command = commands.add({ session, seq: ++this.#seq, kind, key, expected });
    const { id } = command;
    const data = encodeCommand(command, random.between(0, 70));
    const request: Request = { kind: 'write', command: id, data };
    return [
      kind === 'put' ? { kind, key, value: id } : { kind, key, expected, value: id },
      request,
    ];
  }

  #attempt(call: Call): void {
    const { clock, random, managers } = this.#ports;
    const no = ++this.#try;
    call.tries++;
    if (this.#at === undefined || random.chance(0.2)) this.#at = random.pick(managers());
    const at = this.#at;
    if (!at.isUp) {
      this.#failed(call);
      return;
    }
    clock.later(this.#options.timeoutMs, () => {
      if (this.#try !== no) return;
      call.open = true;
      this.#failed(call);
    });
    at.request(call.request, (answer) => {
      if (this.#try === no) this.#answered(call, answer);
    });
  }

  #answered(call: Call, answer: Answer): void {
    if (answer.kind === 'ok') {
      this.#finish(call, answer.output);
      return;
    }
    if (answer.kind === 'no-session') {
      this.#session = undefined;
      this.#giveUp({ ...call, open: true });
      this.#try++;
      this.#think();
      return;
    }
    if (answer.kind === 'unknown') call.open = true;
    this.#failed(call);
  }

  #failed(call: Call): void {
    const { clock, random } = this.#ports;
    const no = ++this.#try;
    this.#at = undefined;
    // Like some real callers, the client sometimes abandons a call whose outcome is unknown.
    if (call.tries >= this.#options.tries || (call.open && random.chance(0.3))) {
      this.#giveUp(call);
      this.#think();
      return;
    }
    // Always retry asynchronously, because this can run inside the responding manager's call stack.
    clock.later(random.between(1, 60), () => {
      if (this.#try === no && !this.#stopped) this.#attempt(call);
    });
  }

  #giveUp({ input, calledAt, open }: Call): void {
    this.#call = undefined;
    // The call had no effect, or none that other clients could observe.
    if (!open || input === undefined || input.kind === 'get') return;
    this.#ports.history.operations.push({
      client: this.#id,
      input,
      output: undefined,
      call: calledAt,
      return: Number.POSITIVE_INFINITY,
    });
  }

  #finish({ input, calledAt }: Call, output: number): void {
    this.#try++;
    this.#call = undefined;
    this.#think();
    if (input === undefined) {
      this.#session = output;
      this.#seq = 0;
      return;
    }
    const { history } = this.#ports;
    const end = history.now();
    history.operations.push({ client: this.#id, input, output, call: calledAt, return: end });
    if (input.kind === 'get') this.#seen[input.key] = output;
    else if (input.kind === 'put' || output === 1) this.#seen[input.key] = input.value;
  }
}

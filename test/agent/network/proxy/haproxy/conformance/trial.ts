import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls, type SecureContext } from 'node:tls';
import type { RouteSample } from '../../../../../../shared/gen/shoal/v1/ingress.ts';
import { totalsOf } from '../totals.ts';
import type { Deviation } from './deviations.ts';
import { Http1 } from './http1.ts';
import { Http2 } from './http2.ts';
import { type Outcome, type Scenario, SHORT_TIMEOUT_MS, type Step, type Variant } from './rows.ts';
import type { Connection, Exchange, Fields, Message } from './wire.ts';

export type Target = Readonly<{
  httpPort: number;
  httpsPort: number;
  secureContext: SecureContext;
}>;

/** Only a failing row waits this long. */
const DEADLINE_MS = 30_000;
/** How long a row waits for a result that is known not to arrive. */
const BRIEF_DEADLINE_MS = 200;
const HALF_BYTES = 2000;
const FLOOD_BYTES = 1_000_000;
/** Requests for this path get their own `x-id` header as the response body. */
const ECHO_PATH = '/echo';

type Side = { exchange: Exchange; sent: string; steps: Set<Step> };

/** Runs one row with a route and tasks of its own, and records how the result differs from the expectation. */
export class Trial {
  readonly scenario: Scenario;
  readonly variant: Variant;
  readonly host: string;
  readonly #deviations: readonly Deviation[];
  readonly #resultDeadlineMs: number;
  readonly #problems: string[] = [];
  /** The requests before and after the row's own that exceeded its short timeout, because the machine was busy. */
  #lateEchoes = 0;
  outcome: Outcome | 'nothing' = 'nothing';
  port = 0;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();
  /** The TCP connections below TLS connections. */
  readonly #transports = new Map<Socket, Socket>();
  readonly #waiters = new Set<() => void>();
  readonly #runs: Side[] = [];
  readonly #scripts: Promise<void>[] = [];
  #client: Side | undefined;
  #isOver = false;

  constructor(
    scenario: Scenario,
    variant: Variant,
    host: string,
    deviations: readonly Deviation[],
  ) {
    this.#deviations = deviations;
    this.#resultDeadlineMs = deviations.some(({ hangs }) => hangs)
      ? BRIEF_DEADLINE_MS
      : DEADLINE_MS;
    this.scenario = scenario;
    this.variant = variant;
    this.host = host;
  }

  get problems(): string[] {
    return this.#problems.filter(
      (problem) => !this.#deviations.some(({ problems }) => problems.test(problem)),
    );
  }

  /** Starts task N on the address 127.0.0.N. */
  async listen(port: number): Promise<void> {
    const Protocol = this.variant.task === 'h2c' ? Http2 : Http1;
    this.port = port;
    for (let task = 1; task <= (this.scenario.replicas ?? 1); task++) {
      const server = createServer({ noDelay: true }, (socket) => {
        this.#sockets.add(socket);
        new Protocol(socket, {
          onChange: this.#notify,
          onRequest: (exchange) => this.#serve(exchange),
        });
      });
      this.#servers.push(server);
      await once(server.listen(this.port, `127.0.0.${task}`), 'listening');
      this.port = (server.address() as AddressInfo).port;
    }
  }

  async run(target: Target): Promise<void> {
    const connection = await this.#connect(
      target,
      this.variant.client,
      this.variant.task === 'h2c',
    );
    if (this.variant.connection === 'reused') await this.#echo(connection, 'first');
    const client: Side = { exchange: connection.open(), sent: '', steps: new Set() };
    this.#client = client;
    await this.#play(client, this.scenario.client);
    if (this.#resultDeadlineMs === BRIEF_DEADLINE_MS) {
      // The brief deadline must not expire while the request is still on its way, or the task is still responding.
      await this.#until(() => this.#runs.length > 0 || client.exchange.received.state !== 'open');
      await Promise.all(this.#scripts);
    }
    await this.#checkClient(client);
    await this.#checkTask();
    await Promise.all(this.#scripts);
    // HAProxy gives an idle connection of the task to any request over HTTP/2.
    const other = await this.#connect(target, 'h2', false);
    for (const id of ['second', 'third']) await this.#echo(other, id);
    this.#checkIsolation(client);
    // A task that the proxy has left waiting finishes normally, so that it causes no error when it stops.
    if (this.#resultDeadlineMs === BRIEF_DEADLINE_MS) await this.#finishAbandoned();
  }

  /** Resolves when a task has received the row's request. */
  async untilReceived(): Promise<void> {
    await this.#until(() => this.#runs.length > 0);
  }

  checkCounts(samples: readonly RouteSample[]): void {
    const totals = totalsOf(samples);
    totals.errors -= this.#lateEchoes;
    for (const kind of ['errors', 'abandoned', 'rejected'] as const) {
      if (totals[kind] !== (this.scenario[kind] ?? 0))
        this.#problems.push(`${totals[kind]} ${kind} were counted`);
    }
    // The row's other requests are the echoes.
    const echoes = this.variant.connection === 'reused' ? 3 : 2;
    if (this.scenario.abandoned && totals.requests !== echoes)
      this.#problems.push('an abandoned request was counted as answered');
  }

  close(): void {
    this.#isOver = true;
    this.#notify();
    for (const socket of this.#sockets) socket.destroy();
    for (const server of this.#servers) server.close();
  }

  async #finishAbandoned(): Promise<void> {
    const [run] = this.#runs;
    if (run === undefined || run.steps.has('end')) return;
    const { received } = run.exchange;
    await this.#play(
      run,
      run.steps.has('head') ? ['half', 'end'] : ['head', 'half', 'half', 'end'],
    );
    await this.#until(() => received.isClosed, BRIEF_DEADLINE_MS);
  }

  async #checkClient({ exchange, steps }: Side): Promise<void> {
    const { received } = exchange;
    const hasLeft = steps.has('close') || steps.has('reset') || steps.has('cancel');
    if (!hasLeft) await this.#until(() => received.state !== 'open', this.#resultDeadlineMs);
    if (received.state === 'complete') this.outcome = Number(received.get(':status'));
    else if (hasLeft) this.outcome = 'left';
    else if (received.state !== 'open') this.outcome = received.state;
    if (!this.scenario.outcomes.some((outcome) => outcome === this.outcome)) {
      this.#problems.push(`the client got ${this.outcome}`);
    }
    const run = this.#runs.at(-1);
    if (run === undefined || this.outcome !== (this.scenario.status ?? 200)) return;
    if (received.body !== run.sent) this.#problems.push('the response body differs');
    const { request = [], response = [] } = this.scenario;
    this.#compare('response', response, received);
    this.#compare('request', [...this.#startLine(), ...request], run.exchange.received);
  }

  #compare(kind: string, sent: Fields, message: Message): void {
    const expected = sent.filter(([name]) => name !== 'expect' && name !== 'connection');
    const names = new Set(expected.map(([name]) => name));
    const actual = message.fields.filter(([name]) => names.has(name));
    if (`${actual}` !== `${expected}`) this.#problems.push(`the ${kind} headers differ`);
  }

  async #checkTask(): Promise<void> {
    const { taskSees } = this.scenario;
    const seen = () => {
      const request = this.#runs[0]?.exchange.received;
      if (request?.state === 'complete' && request.isClosed) return ['abandoned', 'complete'];
      return [request?.state ?? 'nothing'];
    };
    if (
      taskSees &&
      !(await this.#until(
        () => taskSees.some((each) => seen().includes(each)),
        this.#resultDeadlineMs,
      ))
    ) {
      this.#problems.push(`the task's request is ${seen()[0]}`);
    }
  }

  #checkIsolation({ sent }: Side): void {
    if (this.#runs.length > (this.scenario.runs ?? 1)) {
      this.#problems.push(`the task received the request ${this.#runs.length} times`);
    }
    if (this.#runs.length > 0 && this.outcome === 'refused') {
      this.#problems.push('the client was told to repeat a request that the task received');
    }
    for (const { body, state } of this.#runs.map((run) => run.exchange.received)) {
      if (!sent.startsWith(body)) this.#problems.push('the request body has foreign bytes');
      else if (state === 'complete' && body !== sent && !this.#client?.steps.has('excess')) {
        this.#problems.push('the task took a truncated body for complete');
      }
    }
  }

  #serve(exchange: Exchange): void {
    const { received } = exchange;
    if (received.get(':path') === ECHO_PATH) {
      const id = received.get('x-id') ?? '';
      exchange.head(
        [
          [':status', '200'],
          ['content-length', `${id.length}`],
        ],
        true,
      );
      exchange.data(id);
      exchange.end();
      return;
    }
    const run: Side = { exchange, sent: '', steps: new Set() };
    this.#runs.push(run);
    this.#scripts.push(this.#play(run, this.scenario.task));
  }

  async #echo(connection: Connection, id: string): Promise<void> {
    const exchange = connection.open();
    const { received } = exchange;
    exchange.head(
      this.#requestHead(
        [
          [':method', 'GET'],
          [':path', ECHO_PATH],
        ],
        [['x-id', id]],
      ),
      false,
    );
    await this.#until(() => received.state !== 'open');
    if (received.get(':status') === '504' && this.scenario.route?.timeoutMs) this.#lateEchoes++;
    else if (received.body !== id) {
      this.#problems.push(`the ${id} request got ${received.get(':status') ?? received.state}`);
    }
  }

  async #play(side: Side, steps: readonly Step[]): Promise<void> {
    const { exchange } = side;
    const { received, socket } = exchange;
    const isClient = side === this.#client;
    const head = (fields: Fields): Fields =>
      isClient
        ? this.#requestHead(this.#startLine(), [...(this.scenario.request ?? []), ...fields])
        : [
            [':status', `${this.scenario.status ?? 200}`],
            ...(this.scenario.response ?? []),
            ...fields,
          ];
    const isFlood = steps.includes('flood') && !steps.includes('half');
    const length = isFlood ? FLOOD_BYTES * (steps.includes('end') ? 1 : 2) : 2 * HALF_BYTES;
    const send = (text: string) => {
      side.sent += text;
      exchange.data(text);
    };
    const wait = (condition: () => boolean) => this.#until(() => condition() || received.isClosed);
    const actions: Record<Step, () => unknown> = {
      'partial-head': () => exchange.partialHead(head([['x-unfinished', 'header']])),
      head: () =>
        exchange.head(
          head(this.variant.body === 'sized' ? [['content-length', `${length}`]] : []),
          true,
        ),
      empty: () => exchange.head(head([]), false),
      half: () => send((isClient ? 'q' : 'r').repeat(HALF_BYTES)),
      flood: () => send('f'.repeat(FLOOD_BYTES)),
      end: () => exchange.end(),
      continue: () => received.get('expect') && exchange.head([[':status', '100']], false),
      hints: () =>
        exchange.head(
          [
            [':status', '103'],
            ['link', '</a.css>'],
          ],
          false,
        ),
      excess: () =>
        isClient
          ? send(`GET /excess HTTP/1.1\r\nhost: ${this.host}\r\n\r\n`)
          : socket.write('HTTP/1.1 200 OK\r\ncontent-length: 6\r\n\r\nexcess'),
      garbage: () => exchange.garbage(),
      close: () => socket.destroySoon(),
      reset: () => (this.#transports.get(socket) ?? socket).resetAndDestroy(),
      cancel: () => exchange.cancel(),
      'await-continue': () => wait(() => received.interim.length > 0),
      'await-body': () => wait(() => received.body !== ''),
      'await-end': () => wait(() => received.state !== 'open'),
      sync: () => wait(() => this.#hasArrived(side)),
      delay: () => sleep(0.35 * SHORT_TIMEOUT_MS),
      pause: () => sleep(1.4 * SHORT_TIMEOUT_MS),
    };
    // A task's parser finishes the current input first.
    await Promise.resolve();
    socket.cork();
    for (const step of steps) {
      if (/^(await|sync|delay|pause|close|reset|cancel)/.test(step)) socket.uncork();
      const result = actions[step]();
      side.steps.add(step);
      if (!(result instanceof Promise)) continue;
      if ((await result) === false)
        this.#problems.push(`${isClient ? 'client' : 'task'}: ${step} timed out`);
      socket.cork();
    }
    socket.uncork();
  }

  #hasArrived(side: Side): boolean {
    const other = (side === this.#client ? this.#runs[0] : this.#client)?.exchange.received;
    if (other === undefined) return false;
    if (other.isClosed || other.state !== 'open') return true;
    if (side.steps.has('end') || side.steps.has('empty')) return false;
    if (!side.steps.has('head')) return other.interim.length > 0;
    return other.fields.length > 0 && other.body.length === side.sent.length;
  }

  #startLine(): Fields {
    return [
      [':method', this.scenario.method ?? 'POST'],
      [':path', this.scenario.path ?? '/'],
    ];
  }

  #requestHead(startLine: Fields, fields: Fields): Fields {
    return [...startLine, [':scheme', 'https'], [':authority', this.host], ...fields];
  }

  async #connect(
    { httpPort, httpsPort, secureContext }: Target,
    protocol: Variant['client'],
    prefersTls: boolean,
  ): Promise<Connection> {
    const listeners = { onChange: this.#notify };
    const usesTls = protocol === 'h2' && prefersTls;
    const port = usesTls ? httpsPort : httpPort;
    const transport = connect({ host: '127.0.0.1', port, noDelay: true });
    this.#sockets.add(transport);
    await once(transport, 'connect');
    if (!usesTls) return new (protocol === 'h1' ? Http1 : Http2)(transport, listeners);
    const socket = connectTls({
      socket: transport,
      secureContext,
      servername: this.host,
      ALPNProtocols: ['h2'],
    });
    this.#sockets.add(socket);
    this.#transports.set(socket, transport);
    await once(socket, 'secureConnect');
    return new Http2(socket, listeners);
  }

  readonly #notify = () => {
    for (const waiter of [...this.#waiters]) waiter();
  };

  /** Resolves to false if the condition does not hold before the deadline. */
  #until(condition: () => boolean, deadlineMs = DEADLINE_MS): Promise<boolean> {
    return new Promise((resolve) => {
      const finish = (result: boolean) => {
        clearTimeout(timer);
        this.#waiters.delete(check);
        resolve(result);
      };
      const check = () => (this.#isOver || condition()) && finish(true);
      const timer = setTimeout(finish, deadlineMs, false);
      this.#waiters.add(check);
      check();
    });
  }
}

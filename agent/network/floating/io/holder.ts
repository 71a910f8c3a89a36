import { rm } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { createInterface } from 'node:readline';
import { Backoff } from '../../../../shared/async/backoff.ts';
import { Limiter } from '../../../../shared/async/limiter.ts';
import type { Clock, Timer } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { AddressReport, type FloatingAddress } from '../../../../shared/gen/shoal/v1/address.ts';
import { type ChildProcess, startProcess } from '../../../../shared/io/run-program.ts';
import { parseJson } from '../../../../shared/json/fields.ts';
import type { Log } from '../../../../shared/log.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { run, TOOL_ENV } from '../../kernel/io/run.ts';
import { handoverRemovals, handoverRules } from '../handover.ts';
import { type Link, LOOPBACK, linkOf } from '../link.ts';
import type { Order } from '../order.ts';

export type HolderDeps = Readonly<{
  /** Returns the command that starts `shoal-address` beside the containers, so that it outlives shoald. */
  command(args: readonly string[]): readonly [string, ...string[]];
  /** Returns the provider's ID of this server, or undefined if the server belongs to another provider. */
  serverIdAt(provider: string): string | undefined;
  /** Returns for how much longer the last contact with the leader confirms an order. */
  confirmedMs(): number;
  /** Called once the next holder receives the new connections. */
  onHandover(): void;
  onReport(): void;
  clock: Clock;
  log: Log;
}>;

const RESTART = { firstMs: 100, lastMs: 5_000 };
/** Interval at which the link and its gateway are looked up again. */
const LINK_CHECK_MS = 30_000;
/** Time for the clients and routers on the link to follow the new holder's announcements. */
const ANNOUNCED_MS = 1_500;
const OBSTACLES: Readonly<Record<string, string>> = {
  foreign: "the address is part of the host's own configuration",
  'no-carrier': 'its link to that network is down',
  rejected: 'its kernel has rejected the address',
};

/** Runs `shoal-address` for one floating address, and passes the orders on. */
export class Holder {
  readonly spec: FloatingAddress;
  readonly #file: string;
  readonly #deps: HolderDeps;
  readonly #queue = new Limiter(1);
  readonly #backoff = new Backoff(RESTART);
  #order: Order;
  /** The last order whose rules are in the kernel. */
  #applied: Order | undefined;
  /** Undefined until this daemon has removed the rules of an earlier one. */
  #rules: string | undefined;
  #link: Link | undefined;
  #child: ChildProcess | undefined;
  #check: Timer | undefined;
  #handover: Timer | undefined;
  #report: AddressReport | undefined;
  #isClosed = false;

  constructor(spec: FloatingAddress, order: Order, file: string, deps: HolderDeps) {
    this.spec = spec;
    this.#order = order;
    this.#file = file;
    this.#deps = deps;
    this.#checkIn(0);
  }

  get report(): AddressReport | undefined {
    return this.#report;
  }

  setOrder(order: Order): void {
    if (sameValue(order, this.#order)) return;
    this.#order = order;
    this.#enqueue(() => this.#apply());
  }

  /** Repeats the order with the present confirmation. */
  confirm(): void {
    if (this.#applied?.isConfirmable) this.#send();
  }

  /** Leaves the process running with its last order. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#queue.run(async () => undefined);
    this.#check?.cancel();
    this.#handover?.cancel();
    this.#detach();
  }

  #enqueue(work: () => Promise<void>): void {
    this.#queue
      .run(async () => (this.#isClosed ? undefined : work()))
      .catch((error: unknown) => this.#fail(messageOf(error)));
  }

  #checkIn(delayMs: number): void {
    this.#check?.cancel();
    this.#check = this.#deps.clock.after(delayMs, () => this.#enqueue(() => this.#ensureProcess()));
  }

  /** Starts the process if there is none, or if the link has changed. */
  async #ensureProcess(): Promise<void> {
    const { address, provider } = this.spec;
    const link = provider === '' ? await findLink(address) : LOOPBACK;
    if (provider !== '' && this.#deps.serverIdAt(provider) === undefined)
      return this.#setReport({ obstacle: `it is not a cloud server of ${provider}` });
    // A link that is down has no routes. The process reports that state, and its end, by itself.
    const known = link ?? this.#link;
    if (known === undefined)
      return this.#fail('none of its links is in the network of the address');
    if (this.#child === undefined || !sameValue(known, this.#link)) {
      this.#link = known;
      this.#start(known);
      await this.#apply();
    }
    this.#checkIn(LINK_CHECK_MS);
  }

  #start({ name, ownAddress, gateway }: Link): void {
    const { command, log } = this.#deps;
    const { address } = this.spec;
    this.#detach();
    const [program, ...args] = command(
      [this.#file, address, name, ownAddress, gateway].filter((word) => word !== ''),
    );
    const child = startProcess(program, args, {
      detached: true,
      stdio: ['pipe', 'pipe', 'inherit'],
      env: TOOL_ENV,
    });
    child.unref();
    this.#child = child;
    let hasReported = false;
    // The exit of the process is handled below.
    child.stdin.on('error', () => undefined);
    createInterface({ input: child.stdout }).on('line', (line) => {
      hasReported = true;
      if (this.#child === child) this.#read(line);
    });
    const restart = (failure: string) => {
      if (this.#child !== child || this.#isClosed) return;
      this.#detach();
      log.warn('shoal-address exited, restarting', { address, failure });
      if (hasReported) this.#checkIn(RESTART.firstMs);
      else this.#fail(`shoal-address does not start (${failure})`);
    };
    child.once('error', ({ message }) => restart(message));
    child.once('exit', (code, signal) => restart(`${code ?? signal}`));
  }

  #detach(): void {
    this.#child?.stdin?.end();
    this.#child?.stdout?.destroy();
    this.#child = undefined;
  }

  /** Installs the rules first, because the process announces the address as soon as it has the order. */
  async #apply(): Promise<void> {
    const [order, link, { address }] = [this.#order, this.#link, this.spec];
    if (link === undefined) return;
    const rules = handoverRules(address, link, order);
    if (rules !== this.#rules) {
      if (this.#rules !== '') await removeRules(address);
      this.#rules = rules;
      const { status, stderr } = rules
        ? await run('nft', ['-f', '-'], rules)
        : { status: 0, stderr: '' };
      if (status !== 0)
        this.#deps.log.warn('cannot keep the connections of a moving address', { address, stderr });
    }
    this.#applied = order;
    this.#send();
  }

  #send(): void {
    const input = this.#child?.stdin;
    if (this.#applied === undefined || !input) return;
    const { verb, generation, isConfirmable } = this.#applied;
    const confirmedMs = isConfirmable ? Math.round(this.#deps.confirmedMs()) : 0;
    input.write(`${verb} ${generation} ${confirmedMs}\n`);
  }

  #read(line: string): void {
    const { clock, onHandover, serverIdAt } = this.#deps;
    const [generation, state = '', isGatewaySilent, rival = '-'] = line.split(' ');
    this.#backoff.reset();
    if (state === 'lingering') this.#handover ??= clock.after(ANNOUNCED_MS, onHandover);
    else this.#handover = void this.#handover?.cancel();
    this.#setReport({
      generation: Number(generation),
      // With a provider, every node has the address.
      isHeld: state === 'held' && this.spec.provider === '',
      obstacle: state === 'foreign' && this.spec.provider !== '' ? '' : (OBSTACLES[state] ?? ''),
      isGatewaySilent: isGatewaySilent === '1',
      rival: rival === '-' ? '' : rival,
      linkAddress: this.#link?.ownAddress ?? '',
      serverId: serverIdAt(this.spec.provider) ?? '',
    });
  }

  #fail(obstacle: string): void {
    if (this.#isClosed) return;
    // A process that runs continues to report, so a failed lookup does not make the node unfit.
    if (this.#child === undefined) this.#setReport({ obstacle });
    this.#checkIn(this.#backoff.next());
  }

  #setReport(fields: Partial<AddressReport>): void {
    const report = AddressReport.fromPartial({ address: this.spec.address, ...fields });
    if (sameValue(report, this.#report)) return;
    this.#report = report;
    this.#deps.onReport();
  }
}

/** Makes the process of `file` release its address and exit, even if an earlier shoald has started it. */
export async function release(address: string, file: string): Promise<void> {
  await rm(file, { force: true });
  await removeRules(address);
}

async function removeRules(address: string): Promise<void> {
  for (const script of handoverRemovals(address)) await run('nft', ['-f', '-'], script);
}

async function findLink(address: string): Promise<Link | undefined> {
  const family = address.includes(':') ? '-6' : '-4';
  const { stdout } = await run('ip', [family, '-json', 'route', 'show', 'match', address]);
  const links = networkInterfaces();
  return linkOf(address, parseJson(stdout), (name) => links[name]?.map((one) => one.address) ?? []);
}

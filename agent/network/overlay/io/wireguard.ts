import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import type { Clock, Timer } from '../../../../shared/clock.ts';
import { runCheckedSync } from '../../../../shared/io/run-program.ts';
import type { Log } from '../../../../shared/log.ts';
import { isNamespace } from '../../kernel/io/linux-kernel.ts';
import { run, TOOL_ENV } from '../../kernel/io/run.ts';
import {
  configure,
  createDevice,
  newKey,
  runOrThrow,
  untilExited,
} from '../../kernel/io/wireguard-device.ts';
import {
  type EncryptedTunnel,
  type KeyPair,
  type KnownKeys,
  peerCommands,
  type TunnelPlan,
  unmetPeers,
  wireguardConfig,
} from '../../model/encryption.ts';
import { MIN_IPV6_MTU } from '../../model/facts.ts';
import { ENCRYPTED_NAMESPACE, NETNS_DIR } from '../../model/names.ts';

const DEVICE = 'wg-shoal';
const NETNS = `${NETNS_DIR}/${ENCRYPTED_NAMESPACE}`;
/** Key rotation interval, which is the same as Docker's. */
const ROTATE_MS = 12 * 3_600_000;
/** Timeout for reading the key. The call is synchronous and blocks the daemon. */
const KEY_TIMEOUT_MS = 5_000;

type Configuration = Readonly<{ key: KeyPair; plan: TunnelPlan }>;

/**
 * Encrypts traffic between hosts with the WireGuard kernel module, or with `wireguard-go` as a fallback. Keys are never
 * written to disk.
 */
export class WireGuard implements EncryptedTunnel {
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #listeners = new Set<() => void>();
  #key: KeyPair;
  /** The next key. It is announced, but not used until the managers have distributed it. */
  #next: KeyPair | undefined;
  /** The applied tunnel settings and peers. If undefined, the WireGuard device may be partially configured. */
  #plan: TunnelPlan | undefined;
  /** The WireGuard configuration, if it has been applied completely. */
  #applied: Configuration | undefined;
  #rotation: Timer | undefined;

  constructor({ clock, log }: Readonly<{ clock: Clock; log: Log }>) {
    this.#clock = clock;
    this.#log = log;
    this.#key = keyInUse() ?? newKey();
  }

  /** The public key to announce to the other hosts. */
  get announced(): string {
    return (this.#next ?? this.#key).publicKey;
  }

  onKey(listener: () => void): void {
    this.#listeners.add(listener);
  }

  /**
   * Announces a new key, unless one is already pending. The current key stays in use until the new one is distributed.
   */
  rotate(): void {
    this.#next ??= newKey();
    for (const listener of this.#listeners) listener();
  }

  async apply(plan: TunnelPlan, verify: boolean): Promise<void> {
    const { address, mtu } = plan;
    const isOther = this.#plan?.address !== address || this.#plan.mtu !== mtu;
    if (verify || isOther) {
      const exists =
        !isOther && (await inNamespace('wg', ['show', DEVICE, 'public-key'])).status === 0;
      if (!exists) await this.#create(plan);
    }
    if (this.#next !== undefined && plan.announcedKey === this.#next.publicKey) {
      this.#key = this.#next;
      this.#next = undefined;
    }
    const applied = this.#applied;
    // If a command fails, the device may be partially configured.
    this.#applied = undefined;
    const commands = applied?.key === this.#key ? peerCommands(applied.plan, plan) : undefined;
    if (commands === undefined) await this.#configureAll(plan, applied);
    for (const args of commands ?? []) {
      await runOrThrow('nsenter', [`--net=${NETNS}`, 'wg', 'set', DEVICE, ...args]);
    }
    this.#applied = { key: this.#key, plan };
    this.#plan = plan;
    this.#rotation ??= this.#clock.after(ROTATE_MS, () => {
      this.#rotation = undefined;
      this.rotate();
    });
  }

  async remove(): Promise<void> {
    this.close();
    this.#forget();
    if (!existsSync(NETNS)) return;
    await inNamespace('ip', ['link', 'del', DEVICE]);
    await this.#removeUnmoved();
    await run('ip', ['netns', 'del', ENCRYPTED_NAMESPACE]);
    await untilExited(DEVICE, this.#clock);
  }

  /** Stops key rotation. The WireGuard device keeps working. */
  close(): void {
    this.#rotation?.cancel();
    this.#rotation = undefined;
  }

  #forget(): void {
    this.#plan = undefined;
    this.#applied = undefined;
  }

  async #create({ address, mtu }: TunnelPlan): Promise<void> {
    this.#forget();
    // A crash can leave a file under /run/netns that no longer refers to a namespace.
    if (existsSync(NETNS) && !(await isNamespace(ENCRYPTED_NAMESPACE))) await rm(NETNS);
    if (!existsSync(NETNS)) await runOrThrow('ip', ['netns', 'add', ENCRYPTED_NAMESPACE]);
    if ((await inNamespace('ip', ['link', 'show', DEVICE])).status !== 0)
      await this.#createDevice();
    // The device's UDP socket stays in the host's namespace, where the device was created.
    const lines = [
      'link set lo up',
      // A link without IPv6 rejects `addrgenmode`.
      `link set ${DEVICE} mtu ${mtu}${mtu < MIN_IPV6_MTU ? '' : ' addrgenmode none'}`,
      `addr replace ${address}/32 dev ${DEVICE}`,
      `link set ${DEVICE} up`,
      `route replace default dev ${DEVICE}`,
    ];
    await runOrThrow('nsenter', [`--net=${NETNS}`, 'ip', '-batch', '-'], `${lines.join('\n')}\n`);
  }

  async #createDevice(): Promise<void> {
    await this.#removeUnmoved();
    await createDevice(DEVICE, this.#log);
    await runOrThrow('ip', ['link', 'set', DEVICE, 'netns', ENCRYPTED_NAMESPACE]);
  }

  /** Removes a device that a crash left in the host's namespace before it could be moved. */
  async #removeUnmoved(): Promise<void> {
    await run('ip', ['link', 'del', DEVICE]);
  }

  async #configureAll(plan: TunnelPlan, applied: Configuration | undefined): Promise<void> {
    const key = this.#key;
    const unmet = unmetPeers(applied && keysOf(applied), keysOf({ key, plan }));
    const sync = (config: string) => configure('syncconf', DEVICE, config, NETNS);
    if (unmet.size > 0) await sync(wireguardConfig(key.privateKey, plan, unmet));
    await sync(wireguardConfig(key.privateKey, plan));
  }
}

function keysOf({ key, plan }: Configuration): KnownKeys {
  return { own: key.publicKey, peers: new Set(plan.peers.values()) };
}

function inNamespace(command: string, args: readonly string[]) {
  return run('nsenter', [`--net=${NETNS}`, command, ...args]);
}

/** Returns the key of a device left by the previous shoald process, because the other hosts already have that key. */
function keyInUse(): KeyPair | undefined {
  if (!existsSync(NETNS)) return undefined;
  const query = (what: string) =>
    runCheckedSync('nsenter', [`--net=${NETNS}`, 'wg', 'show', DEVICE, what], {
      env: TOOL_ENV,
      timeoutMs: KEY_TIMEOUT_MS,
    }).trim();
  try {
    const [privateKey, publicKey] = [query('private-key'), query('public-key')];
    return privateKey === '(none)' ? undefined : { privateKey, publicKey };
  } catch {
    return undefined; // The device no longer exists and will be recreated with a new key.
  }
}

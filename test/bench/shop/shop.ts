import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { BOUNDS, type Host } from '../../e2e/support/cluster.ts';
import { deployShop, loadImages, type Overrides, SHOP_IMAGES } from '../../examples/shop/deploy.ts';
import { type Layout, Stack } from '../../examples/shop/stack.ts';
import { type Load, Visitors } from '../../examples/shop/visitors.ts';
import { failuresText } from '../../examples/shop/visits.ts';
import type { Session } from '../compare/session.ts';
import type { Options } from './scenario.ts';
import { deployOnSwarm } from './swarm.ts';

/** All paths must work for this long before a fault or a change. */
const WARM_UP_MS = 2_000;
const WARM_UP_LIMIT_MS = 30_000;
/** All paths must work for this long at the end of a run. */
export const HOLD_MS = 5_000;
const POLL_MS = 200;
const READ_TIMEOUT_MS = 1_000;

/** The host with PostgreSQL and the uploads, the host that a run affects, and the third one. */
export type Roles = Readonly<{ data: Host; victim: Host; other: Host }>;

export function rolesOf({ cluster, manager }: Session, victim: Host): Roles {
  const other = cluster.hosts.find((host) => host !== manager && host !== victim) as Host;
  return { data: manager, victim, other };
}

/** Runs the shoal command of the session's version. */
export function shoal({ checkout, manager }: Session, ...args: string[]): Promise<unknown> {
  const given = ['-H', `unix://${manager.socket}`, ...args];
  return promisify(execFile)(`${checkout}deploy/shoal`, given, BOUNDS);
}

/** Returns the time at which all tasks of the services run on other hosts, or infinity after `limitAtMs`. */
export async function replacedAtMs(
  stack: Stack,
  lost: Host,
  services: readonly string[],
  limitAtMs: number,
): Promise<number> {
  while (performance.now() < limitAtMs) {
    // A manager can hold a read for a lost leader until long after the election.
    const isDone = await Promise.race([stack.runsWithout(lost, services), sleep(READ_TIMEOUT_MS)]);
    if (isDone) return performance.now();
    await sleep(POLL_MS);
  }
  return Number.POSITIVE_INFINITY;
}

/** The shop on the cluster of a session, which is Shoal or Swarm. */
export class Shop {
  readonly stack: Stack;
  readonly #session: Session;
  readonly #options: Options;

  /** Loads the base images on every host, and deploys the shop. */
  static async open(
    session: Session,
    options: Options,
    layout: Layout,
    overrides: Overrides = {},
  ): Promise<Shop> {
    const shop = new Shop(session, options);
    await loadImages(session.cluster, session.cluster.hosts, SHOP_IMAGES);
    await shop.stack.allow(layout);
    await (shop.#isSwarm ? deployOnSwarm(shop.stack) : shop.deploy(overrides));
    return shop;
  }

  private constructor(session: Session, options: Options) {
    this.stack = new Stack(session.cluster, 'shop', session.manager);
    this.#session = session;
    this.#options = options;
  }

  deploy(overrides: Overrides): Promise<void> {
    return deployShop(this.stack, (...args) => shoal(this.#session, ...args), overrides);
  }

  /** Returns the part of a layout that applies to the system. On Swarm, `web` runs on every host. */
  placed(layout: Layout): Layout {
    const { web: _, ...others } = layout;
    return this.#isSwarm ? others : layout;
  }

  /** Starts visitors, and returns them once all paths work. */
  async visitors(hosts: Load['hosts']): Promise<Visitors> {
    const protocol = this.#isSwarm ? 'http' : 'https';
    const visitors = new Visitors({ hosts, protocol, rate: this.#options.rate });
    if (await visitors.work(WARM_UP_MS, performance.now() + WARM_UP_LIMIT_MS)) return visitors;
    throw new Error(`the shop does not work before a run: ${failuresText(await visitors.stop())}`);
  }

  get #isSwarm(): boolean {
    return this.#session.system.kind === 'swarm';
  }
}

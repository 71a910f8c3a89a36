import type { MovePhase, ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { isOpen } from '../../../../shared/maintenance/plan.ts';
import { Client } from '../client.ts';
import { isInPhase } from '../oracle/facts.ts';
import { startCluster } from '../oracle/rules.ts';
import { type Outcome, outcomeOf } from '../outcome.ts';
import { serviceSpec } from '../specs.ts';
import type { Code } from '../world/environment.ts';
import type { World } from '../world/world.ts';

/** A short sequence of requests and faults that makes two features meet. The oracle checks every commit of it. */
export type Story = (steps: Steps) => Promise<unknown>;

export const FOLLOW = { 'shoal.place-volume': 'follow' };
const MANAGER = 'n5';

export const on = (id: string) => ({ placement: { constraints: [`node.id==${id}`] } });

/** The steps that stories share. The cluster has the workers n0 to n4, and a manager that runs no tasks. */
export class Steps extends Client {
  readonly world: World;

  constructor(world: World) {
    super(world);
    this.world = world;
  }

  /** Starts a database with three members on different nodes, and returns the nodes. */
  async startMembers(): Promise<readonly [string, string, string]> {
    const options = { replicas: 3, data: ['data-{{.Task.Slot}}'], labels: FOLLOW };
    const [a = '', b = '', c = ''] = await this.start(serviceSpec('db', 'db:1', options));
    return [a, b, c];
  }

  /** Starts a service, and returns the node of its first replica. */
  async startOne(spec: ServiceSpec): Promise<string> {
    return (await this.start(spec))[0] ?? '';
  }

  /** Returns a worker without containers. */
  get idleNode(): string {
    return (
      this.world.hosts.findLast(({ isManager, tasks }) => !isManager && tasks.running.length === 0)
        ?.id ?? ''
    );
  }

  reboot(id: string, lbDelayMs = 500) {
    return this.startPlan('reboot', { nodeIds: [id], lbDelayMs });
  }

  untilPhase(id: string, phase: string): Promise<void> {
    return this.world.until(
      `${id} to be ${phase}`,
      () => isInPhase(this.world.store.get('node', id), phase),
      60_000,
      20,
    );
  }

  untilMove(phase: MovePhase): Promise<void> {
    const { world } = this;
    return world.until(
      'the move',
      () => [...world.store.all('location')].some(({ move }) => move?.phase === phase),
      60_000,
      20,
    );
  }

  untilPlanEnds(): Promise<void> {
    return this.world.until('the end of the plan', () => !isOpen(this.plan));
  }

  untilReleased(): Promise<void> {
    return this.world.until('the end of the release', () => !this.isReleasing);
  }

  async release(...request: Parameters<Client['deploy']>): Promise<void> {
    await this.deploy(...request);
    await this.untilReleased();
  }

  /** Sends a request that the API must refuse. If it accepts it, the oracle has some time to find the harm. */
  async refused(request: Promise<unknown>, message: RegExp): Promise<void> {
    const error = await request.then(
      () => undefined,
      (cause: Error) => cause,
    );
    if (error === undefined) await this.world.run(20_000);
    this.expect(
      message.test(error?.message ?? ''),
      `a request was not refused with ${message}: ${error?.message}`,
    );
  }

  expect(holds: boolean, violation: string): void {
    if (!holds) this.world.fail('story', violation);
  }
}

export async function runStory(story: Story, seed: number, code?: Code): Promise<Outcome> {
  const world = await startCluster({ seed, code, managers: 0, workers: 5 });
  world.host(MANAGER).needsReboot = false;
  await world.host(MANAGER).refresh();
  return await outcomeOf(world, async () => void (await story(new Steps(world))));
}

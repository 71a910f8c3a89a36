import type { Plan } from '../../agent/builder/plan-types.ts';
import { planRequest } from '../../agent/builder/solver/plan-request.ts';
import type {
  BuildEvent,
  Builder,
  BuildRequest,
  Built,
  CacheRecord,
  PruneRequest,
} from '../../agent/builder/types.ts';
import { referencesOf } from '../../agent/image/owner.ts';

type Work = (
  request: BuildRequest,
  onEvent: (event: BuildEvent) => void,
  signal: AbortSignal,
) => Promise<void>;

export const BUILT_ID = `sha256:${'ab'.repeat(32)}`;

/** A fake builder that runs the test's `work` function and records the requests that it receives. */
export class FakeBuilder implements Builder {
  work: Work = async () => undefined;
  cache: CacheRecord[] = [];
  readonly requests: BuildRequest[] = [];
  readonly stored: (readonly string[])[] = [];
  readonly prunes: PruneRequest[] = [];
  /** Number of build results that have not been closed. */
  open = 0;

  async build(
    request: BuildRequest,
    onEvent: (event: BuildEvent) => void,
    signal: AbortSignal,
  ): Promise<Built> {
    this.requests.push(request);
    await this.work(request, onEvent, signal);
    this.open += 1;
    return {
      config: {},
      platform: request.platform || 'linux/amd64',
      store: async (names) => {
        this.stored.push(referencesOf(names));
        return { imageId: BUILT_ID, manifestDigest: BUILT_ID };
      },
      shareSteps: () => Promise.reject(new Error('no layers here')),
      origins: async () => [],
      withRoot: () => Promise.reject(new Error('no files here')),
      close: async () => {
        this.open -= 1;
      },
    };
  }

  plan(request: BuildRequest): Promise<Plan> {
    const platform = 'linux/amd64';
    return planRequest(request, platform, async () => ({ config: {}, platform }));
  }

  join(parts: readonly Built[]): Built {
    const [first] = parts;
    if (first === undefined) throw new Error('nothing to join');
    return { ...first, platform: parts.map(({ platform }) => platform).join(',') };
  }

  async usage(): Promise<readonly CacheRecord[]> {
    return this.cache;
  }

  async prune(request: PruneRequest): Promise<readonly CacheRecord[]> {
    this.prunes.push(request);
    return this.cache.splice(0);
  }
}

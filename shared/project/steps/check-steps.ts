import type { ServiceJson } from '../../docker/api/swarm.ts';
import type { Need } from '../compose/stack.ts';
import { inDependencyOrder } from '../wait/order.ts';
import type { ClusterApi } from './apply.ts';
import { readTogether } from './read-together.ts';
import { deploysService, type Step } from './steps.ts';

type Change = Readonly<{ Action: string; Name?: string; Body?: unknown }>;

type Checked = Readonly<{
  Errors: readonly Readonly<{ Index: number; Message: string }>[];
  Features: readonly string[];
}>;

export type CheckApi = Pick<ClusterApi, 'getForUpdate' | 'post'>;

/** A step that the managers would reject. */
export type Refusal = Readonly<{ step: Step; message: string }>;

/** Above this total size, large files are checked without their content, because a request is limited to 4 MiB. */
const MAX_DATA_CHARACTERS = 2 * 1024 * 1024;
const SMALL_FILE_CHARACTERS = 32 * 1024;
/** One space in base64, which is valid content for any use of a secret, including `x-env`. */
const PLACEHOLDER = 'IA==';

/** Has the managers validate and authorize the steps in order, without applying them. */
export async function checkSteps(api: CheckApi, steps: readonly Step[]): Promise<Refusal[]> {
  const dataCharacters = steps.reduce(
    (sum, step) => sum + ('file' in step ? step.file.Data.length : 0),
    0,
  );
  const all = await readTogether(steps, async (step) => {
    const change = await changeOf(api, step, dataCharacters > MAX_DATA_CHARACTERS);
    return change === undefined ? [] : [{ step, change }];
  });
  const changes = all.flat();
  if (changes.length === 0) return [];
  const { Errors } = await check(
    api,
    changes.map(({ change }) => change),
  );
  return Errors.flatMap(({ Index, Message }) => {
    const step = changes[Index]?.step;
    return step === undefined ? [] : { step, message: Message };
  });
}

/** Returns why the managers would reject the creation of a service, if they would. */
export async function creationRefusal(
  api: Pick<ClusterApi, 'post'>,
  spec: object,
): Promise<string | undefined> {
  return (await check(api, [{ Action: 'create-service', Body: spec }])).Errors[0]?.Message;
}

/** Returns the names of the version gates that are open. */
export async function clusterFeatures(api: Pick<ClusterApi, 'post'>): Promise<ReadonlySet<string>> {
  return new Set((await check(api, [])).Features);
}

function check(api: Pick<ClusterApi, 'post'>, Changes: readonly Change[]): Promise<Checked> {
  return api.post('/services/check', { Changes });
}

async function changeOf(
  api: CheckApi,
  step: Step,
  omitsLargeData: boolean,
): Promise<Change | undefined> {
  switch (step.kind) {
    case 'create-network':
      return { Action: step.kind, Body: step.network };
    case 'create-secret':
    case 'create-config': {
      const isOmitted = omitsLargeData && step.file.Data.length > SMALL_FILE_CHARACTERS;
      return {
        Action: step.kind,
        Body: isOmitted ? { ...step.file, Data: PLACEHOLDER } : step.file,
      };
    }
    case 'create-volume':
      return { Action: step.kind, Body: step.volume };
    case 'create':
      return { Action: 'create-service', Body: step.spec };
    case 'update': {
      const path = `/services/${encodeURIComponent(step.name)}`;
      const { Spec } = await api.getForUpdate<ServiceJson>(path);
      return { Action: 'update-service', Name: step.name, Body: step.change(Spec) };
    }
    case 'remove':
      return { Action: 'remove-service', Name: step.name };
    default:
      return undefined;
  }
}

/** Returns the steps in the order in which they are applied. Each service follows its dependencies. */
export function orderedSteps(steps: readonly Step[], needs: readonly Need[]): Step[] {
  const others = steps.filter((step) => !deploysService(step));
  return [...others, ...inDependencyOrder(steps.filter(deploysService), needs)];
}

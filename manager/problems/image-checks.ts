// Finds out once a day whether the tags of the stacks' images have moved. A node that runs the image asks the registry, because
// it has the right mirrors, certificates and routes.

import { sleepOrAbort } from '../../shared/clock.ts';
import { digestOfName, splitReference, withoutDigest } from '../../shared/docker/reference.ts';
import { NODE_TAG_DIGEST_PATH, type TagQuery } from '../../shared/docker/tag-digest.ts';
import { messageOf } from '../../shared/errors.ts';
import { type Node, type Service, TaskState } from '../../shared/gen/shoal/v1/objects.ts';
import { jsonFields } from '../../shared/json/fields.ts';
import { STACK_IMAGE_LABEL, STACK_LABEL } from '../../shared/labels/names.ts';
import {
  bodyOf,
  checkResponse,
  locationOf,
  type NodeGet,
} from '../../shared/volumes/node-report.ts';
import type { LeaderDeps } from '../model/loop/loop.ts';
import { WakeSignal } from '../model/loop/wake-signal.ts';
import { isDown } from '../model/nodes/node-state.ts';
import type { ReadView } from '../store/types.ts';

export type ImageCheckDeps = Pick<LeaderDeps, 'store' | 'clock'> &
  Readonly<{ getFromNode: NodeGet }>;

/** `digest` is the newest digest for the tag of `image`, which the service had at the time of the check. */
export type ImageCheck = Readonly<{ image: string } & ({ digest: string } | { error: string })>;

/** The results by service id. A service whose image is current has none. */
export type ImageChecks = ReadonlyMap<string, ImageCheck>;

const HOUR_MS = 3_600_000;
/** A short-lived cluster never contacts a registry for this, and frequent elections cause no burst of requests. */
const FIRST_DELAY_MS = HOUR_MS;
const INTERVAL_MS = 24 * HOUR_MS;
const TIMEOUT_MS = 30_000;
/** The tag of an image that a deployment has built is the start of its ID. */
const BUILD_TAG = /^[0-9a-f]{12}$/;

export function checksImages(view: ReadView): boolean {
  const { imageChecksOff, drill } = view.cluster()?.spec ?? {};
  return !imageChecksOff && !drill;
}

/** Returns the image of a service if it belongs to a stack, and has a digest and a tag that can move. */
export function movableImage({ spec }: Service): string | undefined {
  const image = spec?.task?.container?.image ?? '';
  if (!spec?.labels[STACK_LABEL]) return undefined;
  const inFile = splitReference(spec.labels[STACK_IMAGE_LABEL] ?? '');
  if (inFile.digest && !inFile.tag) return undefined;
  const { tag, digest } = splitReference(image);
  // A deployment adds the digest to the name as the file has it, so `redis` stands for `redis:latest`.
  const isTagged = tag || spec.labels[STACK_IMAGE_LABEL] === withoutDigest(image);
  return digest && isTagged && !BUILD_TAG.test(tag ?? '') ? image : undefined;
}

/** Checks the images until the signal aborts. No timer runs while no service has a tag that can move. */
export async function pollImages(
  deps: ImageCheckDeps,
  report: (checks: ImageChecks) => void,
  signal: AbortSignal,
): Promise<void> {
  const { store, clock } = deps;
  const wakeup = new WakeSignal();
  const unsubscribe = store.onCommit(({ changes }) => {
    if (changes.some((one) => one.table === 'service' && movableImage(one.object))) wakeup.notify();
  });
  try {
    for (let delayMs = FIRST_DELAY_MS; !signal.aborted; ) {
      if (![...store.all('service')].some(movableImage)) {
        await wakeup.wait(signal);
        continue;
      }
      await sleepOrAbort(clock, delayMs, signal);
      const checks = await checkAll(deps, signal);
      if (signal.aborted) return;
      report(checks);
      delayMs = INTERVAL_MS;
    }
  } finally {
    unsubscribe();
  }
}

/** Sends one request at a time, and one for all services with the same image, login and platform. */
async function checkAll(deps: ImageCheckDeps, signal: AbortSignal): Promise<ImageChecks> {
  const { store } = deps;
  const checks = new Map<string, ImageCheck>();
  const responses = new Map<string, Awaited<ReturnType<typeof lookUp>>>();
  for (const service of [...store.all('service')]) {
    if (signal.aborted || !checksImages(store)) return new Map();
    const image = movableImage(service);
    if (image === undefined || isUnpublished(store, image)) continue;
    const RegistryAuth = service.spec?.task?.container?.registryAuth ?? '';
    const query = { Tag: withoutDigest(image), Digest: digestOfName(image) ?? '', RegistryAuth };
    for (const [platform, node] of nodesRunning(store, service)) {
      const key = JSON.stringify([query, platform]);
      const response = responses.get(key) ?? (await lookUp(deps, node, query, signal));
      responses.set(key, response);
      if ('error' in response) checks.set(service.id, { image, ...response });
      else if (response.digest !== '' && response.digest !== query.Digest) {
        checks.set(service.id, { image, ...response });
        break;
      }
    }
  }
  return checks;
}

function isUnpublished(view: ReadView, image: string): boolean {
  return view.countByKey('node', 'image', splitReference(image).digest ?? '') > 0;
}

/** Returns one node for each platform on which the service runs. */
function nodesRunning(view: ReadView, { id }: Service): Map<string, Node> {
  const nodes = [...view.tasksOfService(id)]
    .filter(({ status }) => status?.state === TaskState.RUNNING)
    .flatMap(({ nodeId }) => view.get('node', nodeId) ?? [])
    .filter((node) => !isDown(node));
  return new Map(nodes.map((node) => [JSON.stringify(node.description?.platform ?? {}), node]));
}

async function lookUp(
  { clock, getFromNode }: ImageCheckDeps,
  node: Node,
  query: TagQuery,
  signal: AbortSignal,
): Promise<Readonly<{ digest: string } | { error: string }>> {
  const deadline = new AbortController();
  const timer = clock.after(TIMEOUT_MS, () => deadline.abort(new Error('no response in time')));
  const within = AbortSignal.any([signal, deadline.signal]);
  const body = async function* () {
    yield new TextEncoder().encode(JSON.stringify(query));
  };
  try {
    const response = await getFromNode(
      locationOf(node),
      NODE_TAG_DIGEST_PATH,
      within,
      'POST',
      body,
    );
    await checkResponse(response);
    const { Digest: digest } = jsonFields(await bodyOf(response));
    const isValid = typeof digest === 'string' && /^(sha256:[0-9a-f]{64})?$/.test(digest);
    return isValid ? { digest } : { error: "the node's response is malformed" };
  } catch (error) {
    return { error: messageOf(within.reason ?? error) };
  } finally {
    timer.cancel();
  }
}

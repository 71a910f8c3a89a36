// The SSH addresses that `cluster init` and `node add` store: one in the cluster for all users, and the user's own in the context.
import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import { messageOf } from '../../../shared/errors.ts';
import { type ContextState, withServer } from '../../engine/cluster-tie.ts';
import { changeContext, listContexts } from '../../engine/io/contexts.ts';
import { resolveTarget } from '../../engine/io/resolve-target.ts';
import { sshAddress } from '../../engine/io/ssh.ts';
import { warn } from '../../output/io/output.ts';
import { sharedTarget } from '../shared-target.ts';
import type { Server } from './server.ts';

/** Returns the value of the node's address label, which does not depend on this user's SSH configuration. */
export async function sharedAddress({ target, advertise }: Server): Promise<string> {
  return sshAddress(sharedTarget(await resolveTarget(target), advertise));
}

/** Records in a context at which address this user reaches a node. */
export async function rememberServer(
  context: string | undefined,
  { target }: Pick<Server, 'target'>,
  { ID, Status, ManagerStatus }: NodeJson,
): Promise<void> {
  const known = { address: sshAddress(target), nodeId: ID, advertised: Status.Addr ?? '' };
  await updateContext(context, (state) => withServer(state, known, ManagerStatus !== undefined));
}

/** Changes a context after the cluster has changed, so a failure is only a warning. */
export async function updateContext(
  name: string | undefined,
  change: (state: ContextState) => ContextState,
): Promise<void> {
  if (name === undefined) return;
  await changeContext(name, change).catch((error: unknown) =>
    warn(`cannot update context "${name}": ${messageOf(error)}`),
  );
}

/** Warns about the contexts through which `docker` would reach a server after it has joined another cluster. */
export function warnAboutOtherContexts({ target }: Server, own: string | undefined): void {
  const address = sshAddress(target);
  try {
    const contexts = listContexts();
    const cluster = contexts.find(({ name }) => name === own)?.tie?.cluster;
    for (const { name, managers, tie } of contexts) {
      if (name === own || managers[0] !== address || (tie && tie.cluster === cluster)) continue;
      warn(
        `context "${name}" also lists ${address}, so "docker --context ${name}" will reach the server's new cluster: update or remove that context`,
      );
    }
  } catch (error) {
    warn(`cannot check the other contexts: ${messageOf(error)}`);
  }
}

import { denialReason } from '../../../../shared/access/can.ts';
import type { ChangeGitSourceRequest } from '../../../../shared/gen/shoal/v1/git.ts';
import { parseGitAddress } from '../../../../shared/git/address.ts';
import { type Call, empty, HttpError, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { approvalBody, commitJson, followBody, gitSourceJson, hostKeyBody } from '../json/git.ts';

type Deps = Pick<EngineDeps, 'access' | 'gitKeys'>;

/** Routes for the stacks that follow a Git branch. Docker has no equivalent. */
export function gitRoutes(deps: Deps): Route[] {
  const act = (value: string) => (call: Call) => change(deps, call, { $case: 'action', value });
  return [
    ['GET /git', async (call) => json((await list(deps, call)).sources.map(gitSourceJson))],
    ['POST /git/host-key', (call) => hostKey(deps, call)],
    ['GET /stacks/{name}/git', (call) => inspect(deps, call)],
    ['POST /stacks/{name}/git', (call) => follow(deps, call)],
    ['DELETE /stacks/{name}/git', act('unfollow')],
    ['POST /stacks/{name}/git/approve', (call) => approve(deps, call)],
    ['POST /stacks/{name}/git/sync', act('sync')],
    ['POST /stacks/{name}/git/pause', act('pause')],
    ['POST /stacks/{name}/git/resume', act('resume')],
  ];
}

function list({ access }: Deps, { caller, params, query, signal }: Call) {
  const request = { stack: params.name ?? '', commit: query.get('commit') ?? '' };
  return access.control(caller).listGitSources(request, signal);
}

async function inspect(deps: Deps, call: Call): Promise<Reply> {
  const { sources, earlier } = await list(deps, call);
  const [source] = sources;
  if (source !== undefined)
    return json({ ...gitSourceJson(source), Earlier: earlier.map(commitJson) });
  throw new HttpError(
    404,
    `stack ${call.params.name} follows no Git branch: see "shoal git follow --help"`,
  );
}

async function hostKey({ access, gitKeys }: Deps, call: Call): Promise<Reply> {
  const denial = denialReason(call.caller, 'change', { kind: 'cluster', name: '', labels: {} });
  if (denial !== undefined) throw new HttpError(403, denial);
  // Throws on a worker, which can see another server than the managers do.
  access.control(call.caller);
  const address = parseGitAddress(hostKeyBody.decode(await call.json(), '').url);
  if (address.protocol !== 'ssh') throw new HttpError(400, 'only an SSH server has a host key');
  return json(await gitKeys.scan(address, call.signal));
}

async function follow(deps: Deps, call: Call): Promise<Reply> {
  const { token, ...settings } = followBody.decode(await call.json(), '');
  const credential = { ...deps.gitKeys.generate(`shoal-${call.params.name}`), token };
  return change(deps, call, { $case: 'follow', value: { settings, credential } });
}

async function approve(deps: Deps, call: Call): Promise<Reply> {
  const { commit, ...approval } = approvalBody.decode(await call.json(), '');
  return change(deps, call, { $case: 'approve', value: { commit, approval } });
}

async function change(
  { access }: Deps,
  { caller, params, signal }: Call,
  wanted: ChangeGitSourceRequest['change'],
): Promise<Reply> {
  const request = { stack: params.name ?? '', change: wanted };
  const { source } = await access.control(caller).changeGitSource(request, signal);
  return source ? json(gitSourceJson(source)) : empty(204);
}

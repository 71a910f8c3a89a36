import type { RecoveryJson } from '../../../shared/docker/api/recovery.ts';
import type {
  ChangeRecoveryRequest,
  NodeReplacement,
} from '../../../shared/gen/shoal/v1/recovery.ts';
import { exact, list, text } from '../../../shared/json/codec.ts';
import type { ControlAccess } from '../engine/control-access.ts';
import { type Call, empty, json, type Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';

type Deps = Readonly<{ access: Pick<ControlAccess, 'control'> }>;

const replacements = list(
  exact<NodeReplacement>({ lostId: ['LostID', text], newId: ['NewID', text] }),
);

export const recoveryChange = exact<ChangeRecoveryRequest>({
  action: ['Action', text],
  name: ['Name', text],
  reason: ['Reason', text],
  replacements: ['Replacements', replacements],
});

/** Returns the routes through which `shoal backup recover` reads and records its progress. */
export function recoveryRoutes(deps: Deps): Route[] {
  return [
    ['GET /cluster/recovery', (call) => inspect(deps, call)],
    ['POST /cluster/recovery', (call) => change(deps, call)],
  ];
}

async function inspect({ access }: Deps, { caller, signal }: Call): Promise<Reply> {
  const control = access.control(caller);
  const { cluster } = await control.getCluster(signal);
  const { objects: services } = await control.list('service', {}, signal);
  const recovery = cluster?.recovery;
  return json({
    Backup: recovery?.backup ?? '',
    UntilMs: recovery?.untilMs ?? 0,
    Nodes: recovery?.nodes ?? 0,
    Drill: cluster?.spec?.drill ?? false,
    Finished: recovery?.isFinished ?? false,
    Marks: recovery?.marks ?? [],
    Replacements: (recovery?.replacements ?? []).map(({ lostId, newId }) => ({
      LostID: lostId,
      NewID: newId,
    })),
    Held: services.flatMap(({ id, spec, hold }) =>
      hold ? [{ ID: id, Name: spec?.name ?? '', Reason: hold.reason }] : [],
    ),
  } satisfies RecoveryJson);
}

async function change({ access }: Deps, call: Call): Promise<Reply> {
  const request = recoveryChange.decode(await call.json(), '');
  await access.control(call.caller).changeRecovery(request, call.signal);
  return empty();
}

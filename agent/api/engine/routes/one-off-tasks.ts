import type { OneOffSpec } from '../../../../shared/gen/shoal/v1/one_off.ts';
import { exact, flag, text, texts } from '../../../../shared/json/codec.ts';
import { type Call, empty, isTrue, json } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';

export const oneOffRequest = exact<
  Omit<OneOffSpec, 'service' | 'allowSharedVolumes' | 'isReplicaCommand'> & { id: string }
>({
  id: ['ID', text],
  command: ['Command', texts],
  args: ['Args', texts],
  env: ['Env', texts],
  dir: ['Dir', text],
  user: ['User', text],
  tty: ['TTY', flag],
  openStdin: ['OpenStdin', flag],
});

/** Routes for the tasks of `shoal run`. Docker has no equivalent. */
export function oneOffRoutes({ access }: Pick<EngineDeps, 'access'>): Route[] {
  const change = (call: Call, action: string, taskId = call.params.id ?? '', spec?: OneOffSpec) =>
    access.control(call.caller).changeOneOffTask({ action, taskId, spec }, call.signal);
  return [
    [
      'POST /services/{id}/run',
      async (call) => {
        const { id, ...spec } = oneOffRequest.decode(await call.json(), '');
        await change(call, 'create', id, {
          ...spec,
          service: call.params.id ?? '',
          allowSharedVolumes: isTrue(call.query.get('allowSharedVolumes')),
          isReplicaCommand: isTrue(call.query.get('replicaCommand')),
        });
        return empty(204);
      },
    ],
    [
      'POST /tasks/{id}/start',
      async (call) => json({ Obstacle: (await change(call, 'start')).obstacle }),
    ],
    ['POST /tasks/{id}/renew', (call) => change(call, 'renew').then(() => empty(204))],
    ['DELETE /tasks/{id}', (call) => change(call, 'remove').then(() => empty(204))],
  ];
}

import { empty, json } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';

/** Routes for the state of alert sinks, which are created and removed as configs. Docker has no equivalent. */
export function alertSinkRoutes({ access }: Pick<EngineDeps, 'access'>): Route[] {
  return [
    [
      'GET /cluster/alert-sinks',
      async ({ caller, signal }) => {
        const sinks = await access.control(caller).alertSinks(signal);
        return json(
          sinks.map(({ id, name, type, secrets, error, minSeverity, previews, deployments }) => ({
            ID: id,
            Name: name,
            Type: type,
            Secrets: secrets,
            Error: error,
            ...(minSeverity !== '' && {
              MinSeverity: minSeverity,
              Previews: previews,
              Deployments: deployments,
            }),
          })),
        );
      },
    ],
    [
      'POST /cluster/alert-sinks/{name}/test',
      async ({ caller, params, signal }) => {
        await access.control(caller).testAlertSink(params.name ?? '', signal);
        return empty();
      },
    ],
  ];
}

import { ShoalError } from '../../../shared/errors.ts';
import type { AlertSinkStatus } from '../../../shared/gen/shoal/v1/control.ts';
import type { Config } from '../../../shared/gen/shoal/v1/objects.ts';
import { isAlertSink, isHeartbeat } from '../../../shared/model/cluster/alert-sink.ts';
import { invalid, precondition } from '../../model/errors.ts';
import { textData } from '../../model/secret-data.ts';
import { AlertDelivery } from './alert-delivery.ts';
import { Heartbeat, type HeartbeatDeps } from './heartbeat.ts';
import { parseAlertSink, secretsOf } from './settings.ts';

/** Runs the leader's deliveries to alert sinks, and serves the API calls that list and test them. */
export class AlertSinks {
  readonly #deps: HeartbeatDeps;
  /** The running deliveries, by the id of their config. */
  readonly #deliveries = new Map<string, AlertDelivery | Heartbeat>();

  constructor(deps: HeartbeatDeps) {
    this.#deps = deps;
  }

  /** Delivers alerts or heartbeats to one sink until the signal aborts. */
  async deliver(config: Config, signal: AbortSignal): Promise<void> {
    const log = this.#deps.log.with({ sink: config.spec?.name ?? config.id });
    const delivery = deliveryOf({ ...this.#deps, log }, config);
    this.#deliveries.set(config.id, delivery);
    try {
      await delivery.run(signal);
    } finally {
      if (this.#deliveries.get(config.id) === delivery) this.#deliveries.delete(config.id);
    }
  }

  list(): AlertSinkStatus[] {
    return [...this.#deps.store.all('config')]
      .flatMap((config) => {
        const { id, spec } = config;
        if (spec === undefined || !isAlertSink(config)) return [];
        const settings = parseAlertSink(textData(config));
        const secrets = secretsOf(settings);
        const missing = secrets.find((name) => !this.#deps.store.byName('secret', name));
        const error = missing
          ? `secret ${missing} not found: create it, or remove the sink and add it again`
          : (this.#deliveries.get(id)?.error ?? '');
        return {
          id,
          name: spec.name,
          type: settings.target.kind,
          secrets,
          error,
          ...(isHeartbeat(config)
            ? { minSeverity: '', previews: false, deployments: false }
            : settings.filter),
        };
      })
      .sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** Sends a test message. Throws ShoalError `failed-precondition` unless the service accepts it for all recipients. */
  async test(name: string, signal: AbortSignal): Promise<void> {
    const config = this.#deps.store.byName('config', name);
    if (config === undefined) throw new ShoalError('not-found', `alert sink ${name} not found`);
    if (!isAlertSink(config)) throw invalid(`config ${name} is not an alert sink`);
    // The delivery of a new sink may not have started yet.
    const delivery = this.#deliveries.get(config.id) ?? deliveryOf(this.#deps, config);
    const { kind, error, waitMs = 0 } = await delivery.test(signal);
    if (error === '') return;
    const result = kind === 'sent' ? 'reached only some recipients' : 'failed';
    const advice = waitMs > 0 ? ` (try again in ${Math.ceil(waitMs / 1000)} s)` : '';
    // The code must not be `unavailable`, because a forwarding manager would then repeat the call.
    throw precondition(`the test message ${result}: ${error}${advice}`);
  }
}

function deliveryOf(deps: HeartbeatDeps, config: Config): AlertDelivery | Heartbeat {
  return isHeartbeat(config) ? new Heartbeat(deps, config) : new AlertDelivery(deps, config);
}

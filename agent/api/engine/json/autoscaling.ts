import type {
  ForecastStatus,
  MetricReading,
  ScaleRecord,
} from '../../../../shared/gen/shoal/v1/autoscale.ts';
import type { ServiceAutoscaling } from '../../../../shared/gen/shoal/v1/control.ts';
import { withAutoscaleDefaults } from '../../../../shared/model/autoscale/autoscale.ts';
import { settingsOf } from '../../../../shared/model/autoscale/settings-of.ts';
import { autoscaleSpec } from './autoscale.ts';
import { loadHistoryJson } from './load-history.ts';
import { rfc3339 } from './meta.ts';

/** Returns a service's autoscaling state for `GET /services/{id}/autoscale`. */
export function autoscalingJson(shown: ServiceAutoscaling): Record<string, unknown> {
  const { spec, last, forecast, capacity } = shown;
  return {
    ServiceID: shown.serviceId,
    ServiceName: shown.serviceName,
    Replicas: shown.replicas,
    ReadyTasks: shown.readyTasks,
    SetByHand: shown.setByHand,
    ...(spec && {
      Autoscale: autoscaleSpec.encode(spec),
      // The autoscaling spec again as key-value settings, both as declared and with defaults filled in.
      Settings: settingsOf(spec),
      Effective: settingsOf(withAutoscaleDefaults(spec)),
    }),
    ...(last && { Last: recordJson(last) }),
    ...(forecast && { Forecast: forecastJson(forecast) }),
    ...(capacity && {
      Capacity: {
        TaskRate: capacity.taskRate,
        PeakRate: capacity.peakRate,
        PeakAt: rfc3339(capacity.peakAtMs),
      },
    }),
    ...(shown.history && { History: loadHistoryJson(shown.history) }),
    ...(shown.sources && {
      Sources: shown.sources.readings.map(({ name, value, error }) => ({
        Name: name,
        ...(value === undefined ? { Error: error } : { Value: value }),
      })),
    }),
    Records: shown.records.map((record, index) => {
      const replay = shown.replayed[index];
      return {
        ...recordJson(record),
        ...(replay && {
          Replay: {
            ...(replay.again && { Again: recordJson(replay.again) }),
            Differs: replay.differs,
          },
        }),
      };
    }),
  };
}

/** Returns the short autoscaling status that appears next to a service's UpdateStatus. */
export function autoscaleStatusJson({ last, records, replicas, setByHand }: ServiceAutoscaling) {
  const scaled = records.findLast(({ from, to, held }) => from !== to && !held);
  return {
    Replicas: replicas,
    SetByHand: setByHand,
    ...(last && { Reason: last.reason, Message: last.message, At: rfc3339(last.atMs) }),
    ...(scaled && { LastScale: rfc3339(scaled.atMs) }),
  };
}

function forecastJson(forecast: ForecastStatus) {
  const { startMs } = forecast;
  return {
    Active: forecast.active,
    ObservedSeconds: Math.floor(forecast.observedMs / 1000),
    ...(startMs !== undefined && { StartSeconds: startMs / 1000 }),
    Level: forecast.level,
    Deviation: forecast.deviation,
    Peak: forecast.peak,
    Headroom: forecast.headroom,
    Expected: forecast.expected.map(({ period, atMs, replicas }) => ({
      Period: period,
      At: rfc3339(atMs),
      Replicas: replicas,
    })),
    Messages: forecast.messages,
  };
}

function recordJson(record: ScaleRecord) {
  return {
    At: rfc3339(record.atMs),
    From: record.from,
    To: record.to,
    Reason: record.reason,
    Message: record.message,
    Metrics: record.metrics.map(readingJson),
    Proposed: record.proposed,
    Stabilized: record.stabilized,
    Limited: record.limited,
    Held: record.held,
  };
}

function readingJson(reading: MetricReading) {
  const { value, ratio, proposal, fastValue, error } = reading;
  return {
    Name: reading.name,
    ...(value !== undefined && { Value: value }),
    Target: reading.target,
    ...(ratio !== undefined && { Ratio: ratio }),
    Counted: reading.counted,
    Missing: reading.missing,
    NotReady: reading.notReady,
    ...(proposal !== undefined && { Proposal: proposal }),
    ...(fastValue !== undefined && { FastValue: fastValue }),
    ...(error !== '' && { Error: error }),
  };
}

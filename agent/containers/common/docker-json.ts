import type { Healthcheck, LogDriver, Ulimit } from '../../../shared/gen/shoal/v1/objects.ts';
import { int32, int64, sparse, struct, text, textMap, texts } from '../../../shared/json/codec.ts';

// Codecs for the Docker JSON types that containers and service tasks share.

export const healthcheck = struct<Healthcheck>({
  test: ['Test', sparse(texts)],
  intervalNs: ['Interval', sparse(int64)],
  timeoutNs: ['Timeout', sparse(int64)],
  startPeriodNs: ['StartPeriod', sparse(int64)],
  startIntervalNs: ['StartInterval', sparse(int64)],
  retries: ['Retries', sparse(int32)],
});

export const ulimit = struct<Ulimit>({
  name: ['Name', text],
  hard: ['Hard', int64],
  soft: ['Soft', int64],
});

export const driverConfig = struct<LogDriver>({
  name: ['Name', sparse(text)],
  options: ['Options', sparse(textMap)],
});

// The sections that pass a probe to a task. They bypass the route's backend, so a probe is neither held nor counted.

import { PROBE_SOURCE_PORTS } from '../../model/names.ts';
import type { Layout } from './layout.ts';

export const PROBE_HEADERS = {
  address: 'x-shoal-probe-address',
  port: 'x-shoal-probe-port',
  protocol: 'x-shoal-probe-protocol',
} as const;

export const probeFrontendRules = (layout: Layout) => [
  `bind unix@${layout.probeSocket} mode 600`,
  'default_backend probe',
];

export const PROBE_BACKEND_RULES = [
  'timeout connect 2s',
  'http-reuse never',
  `http-request set-dst req.fhdr(${PROBE_HEADERS.address})`,
  `http-request set-dst-port req.fhdr(${PROBE_HEADERS.port})`,
  `http-request set-var(txn.protocol) req.fhdr(${PROBE_HEADERS.protocol})`,
  ...Object.values(PROBE_HEADERS).map((name) => `http-request del-header ${name}`),
  // The status of a failed connection must differ from the 503 of a task that is in maintenance.
  'http-response set-var(txn.responded) bool(true)',
  'http-after-response set-status 502 if { status 503 } !{ var(txn.responded) -m found }',
  'use-server h2c if { var(txn.protocol) -m str h2c }',
  `server http 0.0.0.0:0 source 0.0.0.0:${PROBE_SOURCE_PORTS} pool-max-conn 0`,
  `server h2c 0.0.0.0:0 source 0.0.0.0:${PROBE_SOURCE_PORTS} pool-max-conn 0 proto h2 weight 0`,
];

/** Features of the gateway API. Clients avoid or reject features that are not listed. */
export const GATEWAY_CAPABILITIES: readonly string[] = [
  'solve.base',
  'return',
  'returnmap',
  'readfile',
  'readdir',
  'statfile',
  'proto.refarray',
  'reference.output',
  'frontend.inputs',
  'gateway.evaluate',
  'gateway.solve.evaluate',
  'gateway.solve.metadata',
];

/**
 * Features of the builder. BuildKit lists its LLB operations (`source.*`, `exec.*`, `file.*`) in the
 * same set. They are absent here because the builder does not solve LLB definitions.
 */
export const BUILDER_CAPABILITIES: readonly string[] = [
  'exporter.image.annotations',
  'exporter.image.attestations',
  'exporter.multiple',
  'exporter.sourcedateepoch',
  'gc.freespacefilter',
  'history.filter',
];

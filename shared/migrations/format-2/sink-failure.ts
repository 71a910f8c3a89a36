import type { Conversion } from '../types.ts';

/** Leaders before 0.4.0 dropped the failure from the record of a sink, but left the sink's alert. */
export const SINK_FAILURE: Conversion<'sink'> = {
  table: 'sink',
  convert(sink, stored) {
    if (sink.failure !== undefined) return sink;
    return { ...sink, failure: stored.get('alert', `sink-failing/${sink.id}`)?.message ?? '' };
  },
};

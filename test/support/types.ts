/** The argument type of a generated message's `fromPartial`. */
export type MessageInitShape<M extends { fromPartial(object: never): unknown }> = Parameters<
  M['fromPartial']
>[0];

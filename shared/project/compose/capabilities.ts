type Capabilities = Readonly<{
  CapabilityAdd?: readonly string[];
  CapabilityDrop?: readonly string[];
}>;

/** Normalizes capability names as docker does. A capability that is both added and dropped is only added. */
export function capabilities(add: readonly string[], drop: readonly string[]): Capabilities {
  const added = normalize(add);
  const dropped = normalize(drop).filter((each) => !added.includes(each));
  return {
    ...(added.length > 0 && { CapabilityAdd: added }),
    ...(dropped.length > 0 && { CapabilityDrop: dropped }),
  };
}

function normalize(names: readonly string[]): readonly string[] {
  const upper = names.map((name) => name.trim().toUpperCase());
  if (upper.includes('ALL')) return ['ALL'];
  return [...new Set(upper.map((name) => (name.startsWith('CAP_') ? name : `CAP_${name}`)))];
}

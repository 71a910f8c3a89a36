// Finds out which of the managers' refusals a user can override.

/** The flags that override a refusal, by their fields in a request. */
export type Override =
  | 'allowSharedVolumes'
  | 'allowDowntime'
  | 'allowEmptyVolumes'
  | 'allowDestructive';

export type Allowed = Readonly<Partial<Record<Override, boolean>>>;

/** The refusals that each override lifts. */
export type Lifted = Readonly<Partial<Record<Override, readonly string[]>>>;

/** Repeats a refused dry run with each override, and keeps those that lift a refusal. The result has only the remaining refusals. */
export async function withOverrides<Result extends Readonly<{ refusals: readonly string[] }>>(
  overrides: readonly Override[],
  dryRun: (allowed: Allowed) => Promise<Result>,
): Promise<Result & Readonly<{ lifted: Lifted }>> {
  let [allowed, lifted]: [Allowed, Lifted] = [{}, {}];
  let result = await dryRun(allowed);
  // One refusal can hide another, so each override gets a second trial after a success.
  for (let left = [...overrides]; result.refusals.length > 0 && left.length > 0; ) {
    const override = left.shift() as Override;
    const next = await dryRun({ ...allowed, [override]: true });
    const gone = result.refusals.filter((refusal) => !next.refusals.includes(refusal));
    if (gone.length === 0) continue;
    allowed = { ...allowed, [override]: true };
    lifted = { ...lifted, [override]: gone };
    result = next;
    left = overrides.filter((one) => !allowed[one]);
  }
  return { ...result, lifted };
}

/** The fields that are used here of a record in OSV's format. Others may be there; of these none can be relied on. */
type Words = Readonly<Record<string, unknown>>;
export type OsvSeverity = Readonly<{ type: string; score: string }>;
export type OsvEvent = Readonly<{
  introduced?: string;
  fixed?: string;
  last_affected?: string;
  limit?: string;
}>;
export type OsvAffected = Readonly<{
  package?: Readonly<{ ecosystem: string; name: string }>;
  ranges?: readonly Readonly<{ type: string; events: readonly OsvEvent[] }>[];
  versions?: readonly string[];
  severity?: readonly OsvSeverity[];
  database_specific?: Words;
  ecosystem_specific?: Words;
}>;
export type OsvRecord = Readonly<{
  id: string;
  summary?: string;
  details?: string;
  aliases?: readonly string[];
  /** The vulnerabilities that an advisory of a distribution is derived from. */
  upstream?: readonly string[];
  withdrawn?: string;
  severity?: readonly OsvSeverity[];
  database_specific?: Words;
  affected: readonly OsvAffected[];
}>;

export function isOsvRecord(value: unknown): value is OsvRecord {
  if (typeof value !== 'object' || value === null) return false;
  const { id, affected } = value as Partial<OsvRecord>;
  return typeof id === 'string' && (affected === undefined || Array.isArray(affected));
}

/**
 * The fields of an OSV record that the scanner uses. A record can have other fields, and any of these can be missing.
 */
type JsonObject = Readonly<Record<string, unknown>>;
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
  database_specific?: JsonObject;
  ecosystem_specific?: JsonObject;
}>;
export type OsvRecord = Readonly<{
  id: string;
  summary?: string;
  details?: string;
  aliases?: readonly string[];
  /** The vulnerabilities from which a distribution's advisory is derived. */
  upstream?: readonly string[];
  withdrawn?: string;
  severity?: readonly OsvSeverity[];
  database_specific?: JsonObject;
  affected: readonly OsvAffected[];
}>;

export function isOsvRecord(value: unknown): value is OsvRecord {
  if (typeof value !== 'object' || value === null) return false;
  const { id, affected } = value as Partial<OsvRecord>;
  return typeof id === 'string' && (affected === undefined || Array.isArray(affected));
}

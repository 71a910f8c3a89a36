// The stored form and the JSON form of a reason.
import { isObject } from '../json/fields.ts';
import { shortHash } from '../text/short-hash.ts';
import { type Code, FIELDS, type FieldType, type Reason } from './codes.ts';

/** The message of the same name, declared here because the dashboard cannot import generated code. */
export type StoredReason = Readonly<{ code: string; fields: string; textHash: string }>;

/** The code of an error or message. Later versions add codes, and Docker sends none. */
export type ReasonJson = Readonly<{ Code: string; Fields: Readonly<Record<string, unknown>> }>;

/** Limits the recursion for a reason from another process. */
const MAX_DEPTH = 10;

/** Returns the stored form of a reason that explains `text`. */
export function encodeReason({ code, ...fields }: Reason, text: string): StoredReason {
  return { code, fields: JSON.stringify(fields), textHash: shortHash(text) };
}

/** Returns undefined if this version does not know the reason, or if a writer has changed the text and kept the reason. */
export function decodeReason(stored: StoredReason | undefined, text: string): Reason | undefined {
  if (stored === undefined || stored.textHash !== shortHash(text)) return undefined;
  try {
    return reasonFromJson({ Code: stored.code, Fields: JSON.parse(stored.fields) });
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}

/** Returns the field `Reason` of an object in the Engine API, if there is a reason. */
export function reasonField(reason: Reason | undefined): Readonly<{ Reason?: ReasonJson }> {
  if (reason === undefined) return {};
  const { code, ...fields } = reason;
  return { Reason: { Code: code, Fields: fields } };
}

/** Returns undefined if this version does not know the reason. */
export function reasonFromJson(json: ReasonJson | undefined): Reason | undefined {
  const reason = json && { ...json.Fields, code: json.Code };
  return isReason(reason, 0) ? reason : undefined;
}

function isReason(value: unknown, depth: number): value is Reason {
  if (depth > MAX_DEPTH || !isObject(value)) return false;
  const { code } = value;
  if (typeof code !== 'string' || !Object.hasOwn(FIELDS, code)) return false;
  const fields: Readonly<Record<string, FieldType>> = FIELDS[code as Code];
  return Object.entries(fields).every(([name, type]) => hasType(value[name], type, depth + 1));
}

function hasType(value: unknown, type: FieldType, depth: number): boolean {
  if (typeof type !== 'string') return type.some((word) => word === value);
  if (value === undefined) return type.endsWith('?');
  if (type === 'reasons') return Array.isArray(value) && value.every((one) => isReason(one, depth));
  return type.startsWith('reason') ? isReason(value, depth) : type.startsWith(typeof value);
}

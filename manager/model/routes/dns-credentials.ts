import type { DnsSettings } from '../../../shared/gen/shoal/v1/dns.ts';
import { decodeText } from '../../../shared/text/decode.ts';
import type { ReadView } from '../../store/types.ts';
import { invalid, notFound } from '../errors.ts';
import { secretData } from '../secret-data.ts';

/** `secret` is in base64. */
export type TsigKey = Readonly<{ name: string; algorithm: string; secret: string }>;

type Secrets = Pick<ReadView, 'byName'>;

const MAX_SECRET_BYTES = 4096;
const ALGORITHM = /^hmac-sha(1|224|256|384|512)$/;
const KEY_NAME = /^(?=.{1,253}$)[\w-]{1,63}(\.[\w-]{1,63})*$/;
const BASE64 = /^[A-Za-z0-9+/]+={0,2}$/;

/** Throws ShoalError if the settings name a secret that is missing or unusable. */
export function checkDnsSecret(view: Secrets, settings: DnsSettings | undefined): void {
  if (!settings?.secret || settings.provider === '') return;
  if (settings.provider === 'rfc2136') tsigKeyOf(view, settings);
  else apiTokenOf(view, settings);
}

/** `subject` begins the error messages. */
export function apiTokenOf(
  view: Secrets,
  { secret }: Pick<DnsSettings, 'secret'>,
  subject = 'DNS',
): string {
  const token = textOf(view, secret, subject);
  if (/^[\x21-\x7e]+$/.test(token) && !/[="']/.test(token)) return token;
  throw invalid(`${subject}: the secret ${secret} must contain only the API token`);
}

export function tsigKeyOf(view: Secrets, { secret }: DnsSettings): TsigKey {
  const key = parseTsigKey(textOf(view, secret));
  if (key !== undefined) return key;
  throw invalid(
    `DNS: the secret ${secret} must contain a TSIG key for HMAC-SHA1 or HMAC-SHA2, as ALGORITHM:NAME:SECRET or as the output of tsig-keygen or keymgr`,
  );
}

/** Reads the argument of `nsupdate -y`, which Knot's keymgr prints as a comment, or a key file of BIND. */
export function parseTsigKey(text: string): TsigKey | undefined {
  const [, ...short] = /^(?:# *)?(hmac-\w+):([^\s:]+):(\S+)\s*$/im.exec(text) ?? [];
  const field = (name: string) => new RegExp(`\\b${name}\\s+"?([^\\s";{]+)`).exec(text)?.[1] ?? '';
  const [given = '', named = '', secret = ''] =
    short.length > 0 ? short : ['algorithm', 'key', 'secret'].map(field);
  const [algorithm, name] = [given.toLowerCase(), named.toLowerCase().replace(/\.$/, '')];
  const isValid = ALGORITHM.test(algorithm) && KEY_NAME.test(name) && BASE64.test(secret);
  return isValid ? { name, algorithm, secret } : undefined;
}

function textOf(view: Secrets, name: string, subject = 'DNS'): string {
  const data = secretData(view, name);
  if (data === undefined) throw notFound('secret', name);
  return data.length > MAX_SECRET_BYTES
    ? ''
    : decodeText(data, `${subject}: the secret ${name}`).trim();
}

import { asObject, asString, type JsonFields } from '../../../../shared/json/fields.ts';
import { canonicalIp } from '../../../../shared/model/node/public-addresses.ts';
import type { DnsProvider, Name } from '../provider.ts';
import { type ApiOptions, jsonApi, listIn } from './json-api.ts';

export const CLOUDFLARE_API = 'https://api.cloudflare.com/client/v4';

const TITLE = 'Cloudflare';
/** The only TTL of a proxied record. */
const AUTOMATIC_TTL = 1;

export function cloudflareProvider(options: ApiOptions): DnsProvider {
  const call = jsonApi(TITLE, options, errorOf);
  const zoneIds = new Map<string, string>();
  const recordsPath = async (zone: string, signal: AbortSignal) => {
    if (!zoneIds.has(zone)) {
      const { result } = await call('GET', `/zones?name=${zone}`, undefined, signal);
      const id = asString(asObject(listIn(TITLE, result)[0]).id);
      if (id === '') throw new Error(`the ${TITLE} token has no access to the zone ${zone}`);
      zoneIds.set(zone, encodeURIComponent(id));
    }
    return `/zones/${zoneIds.get(zone)}/dns_records`;
  };
  const list = async ({ zone, host }: Name, signal: AbortSignal) => {
    const path = `${await recordsPath(zone, signal)}?per_page=500&name=${encodeURIComponent(host)}`;
    const { result } = await call('GET', path, undefined, signal);
    return listIn(TITLE, result)
      .map(asObject)
      .map(({ id, type, content, proxied, ttl }) => ({
        id,
        type,
        ttl,
        value: canonicalIp(asString(content)) ?? asString(content).replace(/^"|"$/g, ''),
        proxied: proxied === true,
      }));
  };
  const batch = async ({ zone }: Name, changes: Record<string, unknown[]>, signal: AbortSignal) => {
    if (Object.values(changes).some(({ length }) => length > 0))
      await call('POST', `${await recordsPath(zone, signal)}/batch`, changes, signal);
  };
  const { ttlSeconds } = options;
  return {
    async read(name, signal) {
      const records = await list(name, signal);
      const of = (wanted: string) =>
        records.flatMap(({ type, value }) => (type === wanted ? value : []));
      return { A: of('A'), AAAA: of('AAAA'), isAlias: of('CNAME').length > 0 };
    },
    async write(name, type, values, signal) {
      const all = await list(name, signal);
      const present = all.filter((one) => one.type === type);
      const kept = present.filter(({ value }) => values.includes(value));
      const proxied = all.some((one) => one.proxied);
      const ttl = proxied ? AUTOMATIC_TTL : ttlSeconds;
      const posts = values
        .filter((value) => !present.some((one) => one.value === value))
        .map((content) => ({ type, name: name.host, content, ttl, proxied }));
      // Without any other change, this still shows that the token may write.
      const patches = kept.map(({ id }) => ({ id, ttl }));
      const deletes = present.filter((one) => !kept.includes(one)).map(({ id }) => ({ id }));
      // A batch deletes first, and does not reach the name servers as a whole.
      if (kept.length > 0) return batch(name, { deletes, patches, posts }, signal);
      await batch(name, { posts }, signal);
      await batch(name, { deletes }, signal);
    },
    async changeText(name, value, isAdded, signal) {
      const found = (await list(name, signal)).filter(
        (one) => one.type === 'TXT' && one.value === value,
      );
      const post = { type: 'TXT', name: name.host, content: `"${value}"`, ttl: ttlSeconds };
      if (!isAdded) await batch(name, { deletes: found.map(({ id }) => ({ id })) }, signal);
      else if (found.length === 0) await batch(name, { posts: [post] }, signal);
    },
  };
}

function errorOf({ errors }: JsonFields): string {
  return (Array.isArray(errors) ? errors : [])
    .map((one) => asString(asObject(one).message))
    .join('; ');
}

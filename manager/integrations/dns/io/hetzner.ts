import { sleep } from '../../../../shared/clock.ts';
import { asObject, asString, type JsonFields } from '../../../../shared/json/fields.ts';
import type { DnsProvider, Name } from '../provider.ts';
import { type ApiOptions, jsonApi, listIn } from './json-api.ts';

export const HETZNER_API = 'https://api.hetzner.cloud/v1';

const TITLE = 'Hetzner';
const POLL_MS = 1_000;
const MAX_POLLS = 60;

export function hetznerProvider(options: ApiOptions): DnsProvider {
  const call = jsonApi(TITLE, options, errorOf);
  const { ttlSeconds: ttl, clock } = options;
  const relative = ({ zone, host }: Name) =>
    host === zone ? '@' : host.slice(0, -zone.length - 1);
  const setPath = (name: Name, type: string) =>
    `/zones/${name.zone}/rrsets/${relative(name)}/${type}`;
  const list = async (name: Name, signal: AbortSignal) => {
    const path = `/zones/${name.zone}/rrsets?per_page=50&name=${encodeURIComponent(relative(name))}`;
    const { rrsets } = await call('GET', path, undefined, signal);
    return new Map(
      listIn(TITLE, rrsets)
        .map(asObject)
        .map((set) => {
          const values = listIn(TITLE, set.records).map((one) => asString(asObject(one).value));
          return [set.type, { ttl: set.ttl, values }];
        }),
    );
  };
  /** Sends a change, and waits for its action. */
  const act = async (method: string, path: string, body: unknown, signal: AbortSignal) => {
    let action = asObject((await call(method, path, body, signal)).action);
    for (let polls = 0; action.status === 'running' && polls < MAX_POLLS; polls++) {
      await sleep(clock, POLL_MS, signal);
      action = asObject(
        (await call('GET', `/actions/${Number(action.id)}`, undefined, signal)).action,
      );
    }
    if (action.status !== 'success')
      throw new Error(
        `${TITLE} has not applied the change: ${errorOf(action) || 'it has not finished'}`,
      );
  };
  const create = (name: Name, type: string, records: unknown, signal: AbortSignal) =>
    act('POST', `/zones/${name.zone}/rrsets`, { name: relative(name), type, ttl, records }, signal);
  return {
    async read(name, signal) {
      const sets = await list(name, signal);
      const of = (type: string) => sets.get(type)?.values ?? [];
      return { A: of('A'), AAAA: of('AAAA'), isAlias: sets.has('CNAME') };
    },
    async write(name, type, values, signal) {
      const present = (await list(name, signal)).get(type);
      const [path, records] = [setPath(name, type), values.map((value) => ({ value }))];
      if (present === undefined)
        return values.length > 0 ? create(name, type, records, signal) : undefined;
      if (values.length === 0) return act('DELETE', path, undefined, signal);
      await act('POST', `${path}/actions/set_records`, { records }, signal);
      if (present.ttl !== ttl) await act('POST', `${path}/actions/change_ttl`, { ttl }, signal);
    },
    async changeText(name, text, isAdded, signal) {
      const value = `"${text}"`;
      const present = (await list(name, signal)).get('TXT');
      if ((present?.values.includes(value) ?? false) === isAdded) return;
      const records = [{ value }];
      if (present === undefined) return create(name, 'TXT', records, signal);
      const path = `${setPath(name, 'TXT')}/actions/${isAdded ? 'add' : 'remove'}_records`;
      await act('POST', path, { records }, signal);
    },
  };
}

function errorOf({ error }: JsonFields): string {
  const { code, message } = asObject(error);
  return [asString(code), asString(message)].filter(Boolean).join(': ');
}

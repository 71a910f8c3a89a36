// The floating addresses of Hetzner Cloud and the reserved addresses of DigitalOcean.

import { type Clock, sleep } from '../../../../shared/clock.ts';
import { asObject, asString, type JsonFields } from '../../../../shared/json/fields.ts';
import { isInSubnet } from '../../../../shared/model/network/public-address.ts';
import { isOutsideError } from '../../../../shared/reasons/outside.ts';
import { ApiError, type ApiTarget, jsonApi, listIn, readPages } from '../../dns/io/json-api.ts';
import type { AddressProvider } from '../provider.ts';

export const DIGITALOCEAN_API = 'https://api.digitalocean.com/v2';

const POLL_MS = 1_000;
/** Limits both the wait for an earlier action and the wait for the own one. */
const MAX_POLLS = 60;

export function hetznerAddress(address: string, api: ApiTarget): AddressProvider {
  const title = 'Hetzner';
  const errorOf = ({ error }: JsonFields) => asString(asObject(error).message);
  const call = jsonApi(title, api, errorOf);
  const find = async (signal: AbortSignal) => {
    const all = await readPages(title, async (page) => {
      const body = await call('GET', `/floating_ips?per_page=50&page=${page}`, undefined, signal);
      const hasMore = Boolean(asObject(asObject(body.meta).pagination).next_page);
      return { items: listIn(title, body.floating_ips).map(asObject), hasMore };
    });
    // An IPv6 entry is a /64.
    const found = all.find(({ ip }) => ip === address || isInSubnet(address, asString(ip)));
    if (found === undefined) throw new Error(`the token's project has no Floating IP ${address}`);
    if (found.blocked) throw new Error(`${title} has blocked ${address}`);
    return found;
  };
  return {
    get: async (signal) => idOf((await find(signal)).server),
    async assign({ id }, signal) {
      const path = `/floating_ips/${idOf((await find(signal)).id)}/actions/assign`;
      const action = await perform(api.clock, signal, {
        start: () => call('POST', path, { server: Number(id) }, signal),
        isBusy: ({ status }) => status === 423,
        read: (actionId) => call('GET', `/actions/${actionId}`, undefined, signal),
        running: 'running',
      });
      if (action.status !== 'success') throw unfinished(title, errorOf(action), action);
    },
  };
}

export function digitalOceanAddress(address: string, api: ApiTarget): AddressProvider {
  const title = 'DigitalOcean';
  const call = jsonApi(title, api, ({ message }) => asString(message));
  const isIpv6 = address.includes(':');
  const path = `/${isIpv6 ? 'reserved_ipv6' : 'reserved_ips'}/${address}`;
  const get = async (signal: AbortSignal) => {
    const body = await call('GET', path, undefined, signal);
    const found = asObject(isIpv6 ? (body.reserved_ipv6 ?? body) : body.reserved_ip);
    if (found.ip === undefined) throw new Error(`${title} has sent an unexpected response`);
    return idOf(asObject(found.droplet).id);
  };
  return {
    get,
    async assign({ id }, signal) {
      // The API has no route for the actions of an IPv6 address, and the general one needs another scope.
      const readAddress = async (actionId: string) => ({
        action: {
          id: Number(actionId),
          status: (await get(signal)) === id ? 'completed' : 'in-progress',
        },
      });
      const action = await perform(api.clock, signal, {
        start: () =>
          call('POST', `${path}/actions`, { type: 'assign', droplet_id: Number(id) }, signal),
        isBusy: ({ status, message }) =>
          status === 422 && isOutsideError('digitalocean-busy', message),
        read: isIpv6
          ? readAddress
          : (actionId) => call('GET', `${path}/actions/${actionId}`, undefined, signal),
        running: 'in-progress',
      });
      if (action.status !== 'completed') throw unfinished(title, '', action);
    },
  };
}

type Operation = Readonly<{
  start(): Promise<JsonFields>;
  /** Reports whether the request was rejected only because an earlier action is still running. */
  isBusy(error: ApiError): boolean;
  read(actionId: string): Promise<JsonFields>;
  /** The status of an action that has not ended. */
  running: string;
}>;

/** Starts an action, and returns it once it has ended or the wait is over. A provider can accept a request and then fail it. */
async function perform(
  clock: Clock,
  signal: AbortSignal,
  { start, isBusy, read, running }: Operation,
): Promise<JsonFields> {
  let action: JsonFields | undefined;
  for (let polls = 1; ; polls++) {
    try {
      action = asObject((await (action ? read(idOf(action.id)) : start())).action);
      if (action.status !== running || polls >= MAX_POLLS) return action;
    } catch (error) {
      if (!(error instanceof ApiError && isBusy(error)) || polls >= MAX_POLLS) throw error;
    }
    await sleep(clock, POLL_MS, signal);
  }
}

function unfinished(title: string, detail: string, { status }: JsonFields): Error {
  const cause = detail || `its status is "${asString(status)}"`;
  return new Error(`${title} has not completed the assignment: ${cause}`);
}

function idOf(value: unknown): string {
  return typeof value === 'number' ? String(value) : '';
}

import { ShoalError } from '../../../../../shared/errors.ts';
import { decodeUtf8 } from '../../encoder.ts';
import type { Destination } from '../../io/destination.ts';
import type { Origin } from '../../origin.ts';
import { appendPath } from '../addresses.ts';
import { batches, gcpEncoder, type Options } from '../events.ts';
import { type CloudHost, REJECTED } from './cloud-host.ts';
import { responseError } from './exchange.ts';
import type { GoogleAccount } from './google-account.ts';

/** The log name that Docker uses, so that existing queries and sinks keep working. */
const LOG_NAME = 'gcplogs-docker-driver';

export function gcplogs(
  origin: Origin,
  options: Options,
  host: CloudHost,
  account: GoogleAccount,
): Destination {
  const write = async (packets: readonly Uint8Array[]): Promise<void> => {
    const body = JSON.stringify(await requestOf(packets, options, account));
    const token = await account.token.get();
    const answer = await host.remote(appendPath(host.addresses.googleLogging, 'v2/entries:write'), {
      method: 'POST',
      headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
      body,
    });
    if (answer.status === 200) return;
    if (answer.status === 401 || answer.status === 403) account.token.forget();
    const error = responseError('Cloud Logging', answer, [token]);
    // WriteLogEntriesPartialErrors means that the valid entries were written.
    if (answer.status !== 400 || !answer.text.includes('WriteLogEntriesPartialErrors')) throw error;
    host.log.warn(REJECTED, { error: error.message });
  };
  return {
    encode: gcpEncoder(origin, options, Buffer.from(host.random.bytes(8)).toString('hex')),
    transport: {
      async send(packets) {
        for (const batch of batches(packets, ({ length }) => length)) await write(batch);
      },
    },
  };
}

async function requestOf(
  packets: readonly Uint8Array[],
  options: Options,
  account: GoogleAccount,
): Promise<object> {
  const machine = await account.machine.get();
  const project = options['gcp-project'] || machine?.project;
  if (!project) {
    account.machine.forget();
    throw new ShoalError(
      'unavailable',
      'cannot get the project ID from the metadata service: set gcp-project',
    );
  }
  const { 'gcp-meta-zone': zone, 'gcp-meta-name': name, 'gcp-meta-id': id } = options;
  const instance = machine?.instance ?? (zone || name || id ? { zone, name, id } : undefined);
  return {
    logName: `projects/${project}/logs/${LOG_NAME}`,
    resource: instance
      ? {
          type: 'gce_instance',
          labels: { instance_id: instance.id ?? '', zone: instance.zone ?? '' },
        }
      : { type: 'global', labels: { project_id: project } },
    partialSuccess: true,
    entries: packets.map((packet) => {
      const entry: { jsonPayload: object } = JSON.parse(decodeUtf8(packet));
      return { ...entry, jsonPayload: { instance, ...entry.jsonPayload } };
    }),
  };
}

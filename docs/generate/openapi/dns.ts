import { adoptionJson, dnsSettingsJson } from '../../../agent/api/engine/routes/dns.ts';
import { DNS_PROVIDERS } from '../../../shared/model/http/dns-settings.ts';
import { DONE, returns, type Section } from './operation.ts';
import { fromCodec, ref } from './schema.ts';

export const DNS: Section = {
  name: 'DNS',
  description: 'The A and AAAA records of the host names of HTTP routes.',
  operations: {
    'GET /cluster/dns': {
      id: 'DnsInspect',
      summary: 'Get the settings, and the state of each host name',
      role: 'viewer',
      responses: returns(
        "The settings of `POST /cluster/dns`, and the host names in the caller's scope.",
        ref('Dns'),
      ),
    },
    'POST /cluster/dns': {
      id: 'DnsEnable',
      summary: 'Enable DNS records, or replace their settings',
      role: 'admin',
      body: {
        schema: fromCodec(dnsSettingsJson, {
          Provider: `One of ${DNS_PROVIDERS.join(', ')}.`,
          Zones: 'The zones in which records are changed.',
          Secret: 'The name of the secret with the API token or the TSIG key.',
          Server: 'The primary name server, for `rfc2136`.',
          TTL: 'In seconds. The default is 60.',
          Delegated: 'The host names and wildcards that users with a scope may route.',
        }),
      },
      responses: DONE,
    },
    'DELETE /cluster/dns': {
      id: 'DnsDisable',
      summary: 'Stop changing records',
      role: 'admin',
      responses: DONE,
    },
    'POST /cluster/dns/adopt': {
      id: 'DnsAdopt',
      summary: 'Replace the existing records of host names',
      role: 'admin',
      body: { schema: fromCodec(adoptionJson, { Hosts: 'Host names of routes.' }) },
      responses: DONE,
    },
    'POST /cluster/dns/resume': {
      id: 'DnsResume',
      summary: 'End the suspension after a restore',
      role: 'admin',
      responses: DONE,
    },
  },
};

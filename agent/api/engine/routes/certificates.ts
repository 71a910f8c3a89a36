import { AcmeSettings } from '../../../../shared/gen/shoal/v1/certificates.ts';
import { checkAcmeSettings, directoryUrl } from '../../../../shared/model/http/acme.ts';
import { type Call, empty, HttpError, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { acmeSettingsJson, certificateStateJson } from '../json/certificates.ts';
import { changeCluster, readCluster } from './cluster.ts';

type Deps = Pick<EngineDeps, 'access' | 'membership'>;

const MAX_HOST_LENGTH = 253;
const DISABLED = AcmeSettings.fromPartial({});

/** Routes for the certificates of HTTP routes. Docker has no equivalent. */
export function certificateRoutes(deps: Deps): Route[] {
  return [
    [
      'GET /cluster/ingress/acme',
      async (call) =>
        json(acmeSettingsJson.encode((await readCluster(deps, call)).spec?.acme ?? DISABLED)),
    ],
    ['POST /cluster/ingress/acme', (call) => enable(deps, call)],
    [
      'DELETE /cluster/ingress/acme',
      async (call) => {
        await changeCluster(deps, call, () => ({ acme: DISABLED }));
        return empty();
      },
    ],
    ['GET /cluster/ingress/certificates', (call) => list(deps, call)],
    [
      'POST /cluster/ingress/certificates/{host}/renew',
      async (call) => {
        const host = (call.params.host ?? '').toLowerCase();
        if (host.length > MAX_HOST_LENGTH)
          throw new HttpError(400, `a host name has at most ${MAX_HOST_LENGTH} characters`);
        await deps.access.control(call.caller).renewCertificate(host, call.signal);
        return empty();
      },
    ],
  ];
}

/** Replaces the ACME settings, after the leader has verified that it can read the directory. */
async function enable(deps: Deps, call: Call): Promise<Reply> {
  const given = acmeSettingsJson.decode(await call.json(), '');
  if (given.directory === '') throw new HttpError(400, 'ACME: Directory is required');
  const acme = { ...given, directory: directoryUrl(given.directory) };
  checkAcmeSettings(acme);
  const control = deps.access.control(call.caller);
  const { termsUrl, requiresEab, profiles } = await control.readAcmeDirectory(acme, call.signal);
  if (requiresEab && acme.eabKeyId === '') {
    throw new HttpError(
      400,
      'ACME: the certificate authority requires external account binding: set a key ID and a secret',
    );
  }
  if (acme.profile !== '' && !profiles.includes(acme.profile)) {
    const remedy = profiles.length > 0 ? `use one of ${profiles.join(', ')}` : 'omit the profile';
    throw new HttpError(
      400,
      `ACME: the certificate authority does not offer the profile ${acme.profile}: ${remedy}`,
    );
  }
  await changeCluster(deps, call, () => ({ acme }));
  return json({ Directory: acme.directory, TermsOfService: termsUrl });
}

async function list(deps: Deps, call: Call): Promise<Reply> {
  const { certificates, rootsPem } = await deps.access
    .control(call.caller)
    .certificates(call.signal);
  return json({ Roots: rootsPem, Certificates: certificates.map(certificateStateJson) });
}

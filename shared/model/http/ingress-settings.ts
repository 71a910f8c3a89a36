import type { HttpIngressSettings } from '../../gen/shoal/v1/ingress.ts';
import type { ClusterSpec } from '../../gen/shoal/v1/objects.ts';
import { sameValue } from '../equal.ts';

const DEFAULT_SETTINGS: HttpIngressSettings = {
  constraints: [],
  httpPort: 80,
  httpsPort: 443,
  trustedProxies: [],
  proxyProtocol: false,
};

/** Returns the cluster's proxy settings with the defaults filled in. */
export function ingressSettingsOf(
  spec: Pick<ClusterSpec, 'httpIngress'> | undefined,
): HttpIngressSettings {
  const given = spec?.httpIngress ?? DEFAULT_SETTINGS;
  return {
    ...given,
    httpPort: given.httpPort || DEFAULT_SETTINGS.httpPort,
    httpsPort: given.httpsPort || DEFAULT_SETTINGS.httpsPort,
  };
}

export function hasCustomIngressSettings(spec: Pick<ClusterSpec, 'httpIngress'>): boolean {
  return !sameValue(ingressSettingsOf(spec), DEFAULT_SETTINGS);
}

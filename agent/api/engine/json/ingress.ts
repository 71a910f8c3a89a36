import type { HttpIngressSettings } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { exact, flag, text, textMap, texts, whole } from '../../../../shared/json/codec.ts';
import { isObject } from '../../../../shared/json/fields.ts';

const port = whole(0, 65_535);

export const ingressJson = exact<HttpIngressSettings>({
  constraints: ['Constraints', texts],
  httpPort: ['HTTPPort', port],
  httpsPort: ['HTTPSPort', port],
  trustedProxies: ['TrustedProxies', texts],
  proxyProtocol: ['ProxyProtocol', flag],
  defaultRoute: ['DefaultRoute', text],
  defaultCertificate: ['DefaultCertificate', text],
  accessLog: ['AccessLog', flag],
  accessLogDriver: ['AccessLogDriver', text],
  accessLogOptions: ['AccessLogOptions', textMap],
});

/** Applies the fields of a request to the settings. Omitted fields keep their values. */
export function changedIngress(before: HttpIngressSettings, given: unknown): HttpIngressSettings {
  const stored = ingressJson.encode(before) as object;
  return ingressJson.decode(isObject(given) ? { ...stored, ...given } : given, '');
}

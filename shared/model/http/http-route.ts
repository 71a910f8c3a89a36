/**
 * The fields of `HttpRoute` in `ingress.proto`. The dashboard loads this file, and cannot import generated code.
 * `service-routes.ts` makes the type checker compare the two types.
 */
export type HttpRoute = {
  name: string;
  hosts: string[];
  path: string;
  port: number;
  protocol: string;
  redirect: boolean;
  sticky: boolean;
  allow: string[];
  basicAuth?: { secret: string; hashes: Record<string, string> } | undefined;
  maxBodyBytes: number;
  timeoutMs: number;
  certificateSecret: string;
  requestHeaders: HeaderChange[];
  responseHeaders: HeaderChange[];
  hsts: string;
  corsOrigins: string[];
  corsMethods: string[];
  corsHeaders: string[];
  corsExposeHeaders: string[];
  corsCredentials: boolean;
  corsMaxAgeMs: number;
  redirectTo?: { url: string; temporary: boolean } | undefined;
  stripPrefix: string;
  compress: boolean;
  rateLimit?: { requests: number; periodMs: number; burst: number } | undefined;
  forwardAuth?: ForwardAuth | undefined;
  forwardAuthHeaders: string[];
  probe: string;
  queue: string;
  internal: boolean;
};

export type HeaderChange = { name: string; value: string };

export type ForwardAuth = { service: string; port: number; path: string };

/** The fields that options set. */
export type OptionField = Exclude<keyof HttpRoute, 'name'>;

/** The field that an option sets, or the advice for an invalid value. */
export type Parsed<F extends OptionField> = Pick<HttpRoute, F> | string;

export const ROUTE_DEFAULTS: Omit<HttpRoute, 'name'> = {
  hosts: [],
  path: '/',
  port: 80,
  protocol: 'http',
  redirect: true,
  sticky: false,
  allow: [],
  maxBodyBytes: 0,
  timeoutMs: 60_000,
  certificateSecret: '',
  requestHeaders: [],
  responseHeaders: [],
  hsts: '',
  corsOrigins: [],
  corsMethods: [],
  corsHeaders: [],
  corsExposeHeaders: [],
  corsCredentials: false,
  corsMaxAgeMs: 0,
  stripPrefix: '',
  compress: false,
  forwardAuthHeaders: [],
  probe: '',
  queue: '',
  internal: false,
};

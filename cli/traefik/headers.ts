// Converts Traefik's `headers` middleware to route options.

import type { Section } from './sections.ts';

type Headers = Record<string, string>;
type HeaderOptions = Record<string, string | number | boolean | string[] | Headers>;

/** Response headers that a setting enables. */
const FLAG_HEADERS = {
  framedeny: ['X-Frame-Options', 'DENY'],
  contenttypenosniff: ['X-Content-Type-Options', 'nosniff'],
  browserxssfilter: ['X-XSS-Protection', '1; mode=block'],
} as const;

/** Response headers whose value is that of a setting. */
const TEXT_HEADERS = {
  customframeoptionsvalue: 'X-Frame-Options',
  custombrowserxssvalue: 'X-XSS-Protection',
  contentsecuritypolicy: 'Content-Security-Policy',
  contentsecuritypolicyreportonly: 'Content-Security-Policy-Report-Only',
  referrerpolicy: 'Referrer-Policy',
  permissionspolicy: 'Permissions-Policy',
  featurepolicy: 'Feature-Policy',
};

const CORS_LISTS = {
  accesscontrolallowmethods: 'cors-methods',
  accesscontrolallowheaders: 'cors-headers',
  accesscontrolexposeheaders: 'cors-expose-headers',
};

/** Settings for what every route does. */
const IMPLIED = ['sslproxyheaders', 'sslredirect', 'forcestsheader', 'addvaryheader'];

/** Returns the options, or the reason why there is no equivalent. */
export function headerOptions(middleware: Section): HeaderOptions | string {
  if (middleware.peek('headers.allowedhosts')) return 'sets allowedhosts, which has no equivalent';
  for (const key of IMPLIED) middleware.readAll(`headers.${key}`);
  const request = customHeaders(middleware, 'headers.customrequestheaders.');
  const response = customHeaders(middleware, 'headers.customresponseheaders.');
  for (const [key, [name, value]] of Object.entries(FLAG_HEADERS)) {
    if (middleware.flag(`headers.${key}`)) response[name] = value;
  }
  for (const [key, name] of Object.entries(TEXT_HEADERS)) {
    const value = middleware.text(`headers.${key}`);
    if (value) response[name] = value;
  }
  return {
    ...(Object.keys(request).length > 0 && { 'request-headers': request }),
    ...(Object.keys(response).length > 0 && { 'response-headers': response }),
    ...hstsOption(middleware),
    ...corsOptions(middleware),
  };
}

function customHeaders(middleware: Section, prefix: string): Headers {
  return Object.fromEntries(
    middleware.keys
      .filter((key) => key.startsWith(prefix))
      .map((key) => [
        middleware.label(key).name.slice(prefix.length - key.length),
        middleware.text(key) ?? '',
      ]),
  );
}

function hstsOption(middleware: Section): HeaderOptions {
  const seconds = Number(middleware.text('headers.stsseconds') ?? 0);
  const words = [
    seconds % 86_400 === 0 ? `${seconds / 86_400}d` : `${seconds}s`,
    ...(middleware.flag('headers.stsincludesubdomains') ? ['subdomains'] : []),
    ...(middleware.flag('headers.stspreload') ? ['preload'] : []),
  ];
  return seconds === 0 ? {} : { hsts: words.join(' ') };
}

/** Without a list of origins, the other settings stay unread and are reported. */
function corsOptions(middleware: Section): HeaderOptions {
  const origins = middleware.list('headers.accesscontrolalloworiginlist');
  if (origins.length === 0) return {};
  const options: HeaderOptions = { 'cors-origins': origins.includes('*') ? ['*'] : origins };
  for (const [key, option] of Object.entries(CORS_LISTS)) {
    const names = middleware.list(`headers.${key}`);
    if (names.length > 0) options[option] = names;
  }
  if (middleware.flag('headers.accesscontrolallowcredentials')) options['cors-credentials'] = true;
  const seconds = Number(middleware.text('headers.accesscontrolmaxage') ?? 0);
  if (seconds > 0) options['cors-max-age'] = `${Math.min(seconds, 86_400)}s`;
  return options;
}

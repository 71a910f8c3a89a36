/** Prefixes of media types. Event streams, gRPC and NDJSON are not among them, so their messages are never delayed. */
const TYPES = [
  'application/atom+xml',
  'application/geo+json',
  'application/graphql-response+json',
  'application/javascript',
  'application/json',
  'application/ld+json',
  'application/manifest+json',
  'application/problem+json',
  'application/rss+xml',
  'application/vnd.api+json',
  'application/wasm',
  'application/x-javascript',
  'application/xhtml+xml',
  'application/xml',
  'font/otf',
  'font/ttf',
  'image/svg+xml',
  'text/css',
  'text/csv',
  'text/html',
  'text/javascript',
  'text/markdown',
  'text/plain',
  'text/xml',
];

/** No rule can turn compression on for one request. A route that compresses gets a backend with these directives. */
export const COMPRESSION_DIRECTIVES = [
  'compression algo gzip',
  `compression type ${TYPES.join(' ')}`,
];

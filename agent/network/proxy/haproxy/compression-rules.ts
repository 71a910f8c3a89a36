import type { RuleEffect } from './effect.ts';
import { found, has } from './rule-syntax.ts';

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

/**
 * HAProxy turns the strong entity tag of a response that it compresses into a weak one, which fails every `If-Match`.
 * This suffix distinguishes such a tag from one that the task made weak, so that a request gets the original back.
 */
const TAG_SUFFIX = '-shoal-gzip';
/** The response headers that describe the uncompressed bytes. */
const BYTE_HEADERS = '^(accept-ranges|(repr-|content-)?digest|content-md5)$';

/** HAProxy's filter compresses the body. The rules keep conditional requests, ranges and caches correct. */
export const COMPRESS: RuleEffect = {
  kind: 'rules',
  encode: ({ compress }) => (compress ? {} : undefined),
  rules: { request: requestRules, response: responseRules },
};

function requestRules(): string[] {
  const hasSuffix = (header: string) =>
    `${has('compress')} { req.fhdr(${header}) -m sub -- ${TAG_SUFFIX} }`;
  return [
    // The client has the beginning of a compressed body, which a range of the task's body cannot continue.
    `http-request del-header range if ${hasSuffix('if-range')} || ${hasSuffix('if-match')}`,
    `http-request set-var(txn.cached_tags) req.fhdr(if-none-match) if ${hasSuffix('if-none-match')}`,
    ...['if-match', 'if-none-match'].map(
      (header) =>
        String.raw`http-request replace-value ${header} '^(?:W/)?(".*)${TAG_SUFFIX}"$' '\1"' if ${hasSuffix(header)}`,
    ),
    // WebDAV's header has its tags in brackets.
    String.raw`http-request set-var(txn.dav_if) 'req.fhdr(if),regsub("(?:W/)?(\x22[^\x22]*)${TAG_SUFFIX}(\x22)","\1\2",g)' if ${hasSuffix('if')}`,
    `http-request set-header if %[var(txn.dav_if)] if ${found('var(txn.dav_if)')}`,
  ];
}

function responseRules(): string[] {
  const isCompressed = '{ res.comp }';
  const isUnchanged = `${has('compress')} { status 304 }`;
  const isCachedCompressed = String.raw`${found('var(txn.cached_tags)')} { 'res.fhdr(etag),concat(,txn.cached_tags)' -m reg '^(?<tag>"[^"]*)".*\k<tag>${TAG_SUFFIX}"' }`;
  const isCompressible = `${has('compress')} { status 200:203 206 } { res.fhdr(content-type) -i -m beg ${TYPES.join(' ')} }`;
  const lacksVary = `!${isCompressed} !{ res.hdr(vary) -i -m str accept-encoding * }`;
  return [
    // A cache copies the headers of status 304 to the response that it has stored.
    `http-response del-header ${BYTE_HEADERS} -m reg if ${isCompressed} || ${isUnchanged}`,
    String.raw`http-response replace-header etag '^(".*)"$' 'W/\1${TAG_SUFFIX}"' if ${isCompressed} || ${isUnchanged} ${isCachedCompressed}`,
    `http-response add-header vary Accept-Encoding if ${isUnchanged} ${lacksVary}`,
    `http-response add-header vary Accept-Encoding if ${isCompressible} ${lacksVary}`,
  ];
}

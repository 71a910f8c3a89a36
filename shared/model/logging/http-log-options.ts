import { eventPattern } from './log-event-pattern.ts';

type Options = Readonly<Record<string, string>>;

/** Docker's options for the log drivers that send logs over HTTP. */
export const HTTP_LOG_OPTIONS = {
  splunk: [
    'splunk-url',
    'splunk-token',
    'splunk-source',
    'splunk-sourcetype',
    'splunk-index',
    'splunk-capath',
    'splunk-caname',
    'splunk-insecureskipverify',
    'splunk-format',
    'splunk-gzip',
    'splunk-gzip-level',
    'splunk-index-acknowledgment',
  ],
  awslogs: [
    'awslogs-region',
    'awslogs-endpoint',
    'awslogs-group',
    'awslogs-stream',
    'awslogs-create-group',
    'awslogs-create-stream',
    'awslogs-datetime-format',
    'awslogs-multiline-pattern',
    'awslogs-credentials-endpoint',
    'awslogs-format',
    'awslogs-force-flush-interval-seconds',
  ],
  gcplogs: ['gcp-project', 'gcp-log-cmd', 'gcp-meta-zone', 'gcp-meta-name', 'gcp-meta-id'],
} as const;
export type HttpLogDriver = keyof typeof HTTP_LOG_OPTIONS;

const REQUIRED: Readonly<Record<HttpLogDriver, readonly string[]>> = {
  splunk: ['splunk-url', 'splunk-token'],
  awslogs: ['awslogs-group'],
  gcplogs: [],
};

type Form = readonly [pattern: RegExp, advice: string];
const SWITCH: Form = [/^([01tf]|true|false)$/i, 'true or false'];
const FORMS: Readonly<Record<string, Form>> = {
  'splunk-insecureskipverify': SWITCH,
  'splunk-verify-connection': SWITCH,
  'splunk-index-acknowledgment': SWITCH,
  'splunk-gzip': SWITCH,
  'splunk-gzip-level': [/^(-1|\d)$/, '-1 to 9'],
  'splunk-format': [/^(inline|json|raw)$/, 'inline, json or raw'],
  // The region and the credentials endpoint become part of URLs that receive or supply the host's AWS credentials, so
  // validate them strictly.
  'awslogs-region': [/^[a-z]+(-[a-z]+)+-\d+$/, 'for example eu-west-1'],
  'awslogs-credentials-endpoint': [/^\/\S*$/, 'a path, for example /v2/credentials/ID'],
  'awslogs-group': [/^[\w./#-]{1,512}$/, 'up to 512 letters, digits and _-/.#'],
  'awslogs-stream': [/^[^:*]{1,512}$/, 'up to 512 characters other than : and *'],
  'awslogs-create-group': SWITCH,
  'awslogs-create-stream': SWITCH,
  'awslogs-format': [/^json\/emf$/, 'json/emf'],
  'awslogs-force-flush-interval-seconds': [/^[1-9]\d{0,4}$/, '1 to 99999'],
  'gcp-project': [/^[\w.:-]+$/, 'a project ID'],
  'gcp-log-cmd': SWITCH,
};
const ONE_OF = ['awslogs-datetime-format', 'awslogs-multiline-pattern', 'awslogs-format'];

export function isHttpLogDriver(name: string): name is HttpLogDriver {
  return Object.hasOwn(HTTP_LOG_OPTIONS, name);
}

/** Parses a boolean option in any spelling that Docker accepts. */
export function isOn(value: string | undefined): boolean {
  return /^(1|t|true)$/i.test(value ?? '');
}

/**
 * Returns an error message if a required option is missing. Only the node can check this, because its daemon settings
 * may supply the option.
 */
export function missingHttpLogOption(driver: HttpLogDriver, options: Options): string | undefined {
  const name = REQUIRED[driver].find((each) => !options[each]);
  return (
    name && `log driver ${driver} needs ${name}: set it with --log-opt, or in the host's log-opts`
  );
}

/** Returns an error message for the first invalid value. It never quotes a token, or a URL that could contain one. */
export function httpLogOptionError(options: Options): string | undefined {
  for (const [name, [pattern, advice]] of Object.entries(FORMS)) {
    const value = options[name];
    if (value && !pattern.test(value)) {
      return `invalid value for ${name}: ${JSON.stringify(value)}: use ${advice}`;
    }
  }
  if (/[^\x20-\x7e]/.test(options['splunk-token'] ?? '')) {
    return 'invalid value for splunk-token: remove line breaks, byte-order marks and other characters that are not printable ASCII';
  }
  for (const name of ['splunk-url', 'awslogs-endpoint']) {
    const url = options[name];
    if (url && !isOrigin(name === 'splunk-url' ? url : withScheme(url))) {
      return `invalid value for ${name}: use https://HOST[:PORT] or http://HOST[:PORT]`;
    }
  }
  const [one, other] = ONE_OF.filter((name) => options[name]);
  if (other !== undefined) return `${one} and ${other} are mutually exclusive: use one of them`;
  const pattern = eventPattern(options);
  return typeof pattern === 'string' ? pattern : undefined;
}

/** Adds `https://` to an AWS endpoint that is a bare host name. */
export function withScheme(endpoint: string): string {
  return endpoint.includes('://') ? endpoint : `https://${endpoint}`;
}

function isOrigin(text: string): boolean {
  return /^https?:\/\/[^\s/\\@?#]+\/?$/.test(text) && URL.canParse(text);
}

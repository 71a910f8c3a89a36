// Recognizes the files that frameworks and package managers create again in each new container.
import { GENERATED_DIRECTORIES, SCRATCH_DIRECTORIES } from './classify.ts';

export type WrittenFile = Readonly<{ path: string; sizeBytes: number; changedAtMs: number }>;

/** Patterns for the names of directories in which applications store their users' files. */
const UPLOAD_NAMES = [
  '*upload',
  '*uploads',
  'uploaded*',
  'media',
  'mediafiles',
  'attachments',
  'storage/app',
];

/**
 * The directories that a search does not enter. A name without a slash matches at any depth, so it must be unambiguous.
 * An entry that starts with `!` is a pattern of paths that the search enters nevertheless.
 */
export const SKIPPED_DIRECTORIES: readonly string[] = [
  ...SCRATCH_DIRECTORIES,
  ...GENERATED_DIRECTORIES,
  // Python
  ...['.venv', '.pytest_cache', '.mypy_cache', '.ruff_cache', '.webassets-cache', 'flask_session'],
  // Node.js
  ...['.svelte-kit', '.angular', '.astro', '.vite', '.turbo', '.parcel-cache', '.pm2'],
  // Ruby and PHP
  ...['.bundle', '.gem', '.sass-cache', '/usr/local/bundle', '.composer', 'templates_c'],
  // Java and Elixir
  ...['.gradle', '.m2', '.java', '/usr/local/tomcat/work', '.hex', '.mix'],
  // nginx, when it is built from source
  ...['client_body_temp', 'proxy_temp', 'fastcgi_temp', 'uwsgi_temp', 'scgi_temp'],
  ...['/lib/apk', '/var/lib/logrotate'],
  // Users choose the names below an upload directory.
  ...UPLOAD_NAMES.flatMap((parent) =>
    SCRATCH_DIRECTORIES.filter((name) => /^[a-z]/.test(name)).map(
      (name) => `!*/${parent}/*${name}`,
    ),
  ),
];

const anyOf = (...patterns: readonly RegExp[]) =>
  new RegExp(patterns.map(({ source }) => source).join('|'));

/** Matches files that hold no data, whatever their directory and format are. */
const ALWAYS_GENERATED = anyOf(
  /\.(pid(\.oldbin)?|py[co]|tsbuildinfo)$/,
  // With Python 3.13, the schedule of Celery beat is an SQLite database.
  /\/celerybeat[-.]schedule[^/]*$/,
  /\/storage\/(framework|debugbar|pail)\//,
);
/** Matches SQLite's files, and the numbered segments of LevelDB, RocksDB and Kafka. */
const DATABASE_FILE = /\.(sqlite3?|db3?)(-wal|-journal)?$|\/\d{6}\.log$|\/\d{20}\.log$/i;
const UPLOAD_DIRECTORY = new RegExp(
  `/(${UPLOAD_NAMES.join('|').replaceAll('*', '[\\w-]*')})/`,
  'i',
);
const SCRATCH_FILE = anyOf(
  /\.log(\.[\d.-]+)?(\.gz)?$/,
  /\.(lock|tmp|cache)$/,
  /\/(\.[a-z_]*history|\.viminfo|\.lesshst|\.wget-hsts|\.eslintcache|nohup\.out)$/,
  /\/(package-lock\.json|next-env\.d\.ts|db\/schema\.rb|puma\.state|caddy\/autosave\.json)$/,
  /\/LC_MESSAGES\/[^/]+\.mo$/,
  /\.(class|jsa|beam)$/,
  /\.egg-info\//,
  /\/(vendor\/bundle|var\/sessions|writable\/(session|debugbar))\//,
  /\/\.config\/(configstore|nextjs-nodejs|composer|matplotlib)\//,
);

/** Matches the directories that only a build fills. */
const OUTPUT_DIRECTORY =
  /^.*?\/(static_?files|static_?root|collected_?static|static_collected|\.output|public\/(build|bundles|packs|vite))(?=\/)/i;
/** Applications also store uploads in these directories, so a file there counts as generated only by its type or its name. */
const ASSET_DIRECTORY = /^.*?\/(static|assets|dist|build|public\/(css|js))(?=\/)/;
const COMPILED_ASSET = anyOf(
  /\.([cm]?js|s?css|map|d\.ts|wasm|woff2?|[ot]tf|eot)(\.gz|\.br)?$/,
  // Django and Sprockets add a hash of the content to a name.
  /[^/](\.[0-9a-f]{12}|-[0-9a-f]{64})\.\w+(\.gz|\.br)?$/,
  /\.(svg|html|txt|json|md|xml|ico)\.(gz|br)$/,
);
/** Each pattern matches a file that shows that a tool has filled the directory in the pattern's first group. */
const MARKERS: readonly RegExp[] = [
  // Django's collectstatic
  /^(.+)\/staticfiles\.json$/,
  /^(.+)\/(?:admin\/css\/base|rest_framework\/css\/default|wagtailadmin\/css\/core)\.css$/,
  // Sprockets and Propshaft
  /^(.+\/assets)\/\.(?:sprockets-manifest-\w+|manifest)\.json$/,
  // Composer
  /^(.+\/vendor)\/autoload\.php$/,
  // A web archive that Tomcat has unpacked
  /^(.+)\/META-INF\/war-tracker$/,
  /^(.+)\/pyvenv\.cfg$/,
];
/** A file that has changed more than this long after a marker is not from the same run of the tool. */
const TOOL_RUN_MS = 60_000;

/** Reports whether a path names a log, a cache or a similar file. */
export const isScratchFile = (path: string): boolean =>
  ALWAYS_GENERATED.test(path) || SCRATCH_FILE.test(path);

const SKIPPED_NAMES = new Set(SKIPPED_DIRECTORIES.filter((name) => !name.includes('/')));
const SKIPPED_PATHS = new Set(SKIPPED_DIRECTORIES.filter((path) => path.startsWith('/')));

/**
 * Reports whether a path in a mount is in a directory for logs, caches, packages or temporary files, or is a file that never
 * holds data, such as a pid file. `path` is relative to the mount's `target`, whose own names do not make it a scratch path.
 * Unlike `isScratchFile`, it does not trust an extension such as `.log`, because a mount is where programs keep data.
 */
export function isScratchBelow(target: string, path: string, isDirectory: boolean): boolean {
  if (path === '') return false;
  const names = path.split('/');
  let whole = target.replace(/\/+$/, '');
  if (!isDirectory && ALWAYS_GENERATED.test(`${whole}/${path}`)) return true;
  for (const name of isDirectory ? names : names.slice(0, -1)) {
    const lower = name.toLowerCase();
    // Users choose the names below an upload directory.
    const isUpload =
      /^[a-z]/.test(lower) &&
      SCRATCH_DIRECTORIES.includes(lower) &&
      UPLOAD_DIRECTORY.test(`${whole}/`);
    whole = `${whole}/${name}`;
    if ((SKIPPED_NAMES.has(lower) && !isUpload) || SKIPPED_PATHS.has(whole)) return true;
  }
  return false;
}

/** Returns a function that reports whether a new container creates a file again. `all` are the files of one container. */
export function generatedAmong(all: readonly WrittenFile[]): (file: WrittenFile) => boolean {
  const filledAtMs = new Map<string, number>();
  for (const { path, changedAtMs } of all)
    for (const marker of MARKERS) {
      const root = marker.exec(path)?.[1];
      if (root) filledAtMs.set(root, Math.max(changedAtMs, filledAtMs.get(root) ?? 0));
    }
  const filledRoot = ({ path, changedAtMs }: WrittenFile) => {
    for (let end = path.indexOf('/', 1); end > 0; end = path.indexOf('/', end + 1)) {
      const root = path.slice(0, end);
      if (changedAtMs <= (filledAtMs.get(root) ?? -Infinity) + TOOL_RUN_MS) return root;
    }
    return undefined;
  };
  return (file) => {
    const { path } = file;
    if (ALWAYS_GENERATED.test(path)) return true;
    if (DATABASE_FILE.test(path)) return false;
    const filled = filledRoot(file);
    const output = filled ?? OUTPUT_DIRECTORY.exec(path)?.[0];
    // Packages have directories such as "plugins/media" deep inside a tool's output. Those hold no uploads.
    const end = output === undefined ? -1 : path.indexOf('/', output.length + 1);
    if (UPLOAD_DIRECTORY.test(end < 0 ? path : path.slice(0, end + 1))) return false;
    if (filled !== undefined || SCRATCH_FILE.test(path)) return true;
    if (output !== undefined && !UPLOAD_DIRECTORY.test(path)) return true;
    return (output !== undefined || ASSET_DIRECTORY.test(path)) && COMPILED_ASSET.test(path);
  };
}

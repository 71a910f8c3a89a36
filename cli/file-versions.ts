import type { FileBody } from '../shared/compose/plan.ts';
import { sameValue } from '../shared/model/equal.ts';
import { FIRST_NAME_LABEL } from '../shared/model/named-files.ts';
import { contentVersion } from './io/content-version.ts';
import { type Engine, EngineError } from './io/engine.ts';

export type FileKind = 'secret' | 'config';

/** A secret or config as the API shows it; `Data` of configs alone. */
export type FileObject = Readonly<{
  ID: string;
  Version: Readonly<{ Index: number }>;
  Spec: Readonly<{
    Name: string;
    Labels?: Readonly<Record<string, string>> | null;
    Data?: string;
    Driver?: FileBody['Driver'];
    Templating?: Readonly<{ Name: string }>;
  }>;
}>;

/** Secrets and configs never change: new content is a new object, `NAME.VERSION`, with the first name in a label. */
const VERSION_LABEL = 'shoal.version';

export const firstName = ({ Spec }: FileObject) => Spec.Labels?.[FIRST_NAME_LABEL] ?? Spec.Name;

/** The labels that people gave it. */
export function ownLabels({ Spec }: Pick<FileObject, 'Spec'>): Readonly<Record<string, string>> {
  const { [VERSION_LABEL]: _version, [FIRST_NAME_LABEL]: _first, ...labels } = Spec.Labels ?? {};
  return labels;
}

/** What shall be in the cluster under a name. */
export type WantedFile = Readonly<{
  kind: FileKind;
  name: string;
  labels: Readonly<Record<string, string>>;
  template: string;
  data: Uint8Array;
  driver?: FileBody['Driver'];
}>;

/** `found` has the content already. `isUnknown`: only the managers can tell whether a secret has it. */
export type FileVersion = Readonly<{
  found: readonly FileObject[];
  others: readonly FileObject[];
  isUnknown: boolean;
  body: (name: string) => FileBody;
  version: string;
}>;

/** Compares what the cluster has under a name with what shall be there. */
export async function fileVersion(
  { kind, name, labels, template, data, driver }: WantedFile,
  objects: readonly FileObject[],
): Promise<FileVersion> {
  // A driver finds the value by the labels.
  const content = driver
    ? Buffer.from(JSON.stringify([driver, Object.entries(labels).sort()]))
    : data;
  const version = await contentVersion(name, template, content);
  const Data = Buffer.from(data).toString('base64');
  const family = objects.filter((each) => firstName(each) === name || each.Spec.Name === name);
  const has = ({ Spec }: FileObject) => {
    const known = Spec.Labels?.[VERSION_LABEL];
    if (known !== undefined) return known === version;
    return kind === 'config' && Spec.Data === Data && (Spec.Templating?.Name ?? '') === template;
  };
  return {
    version,
    found: family.filter(has),
    others: family.filter((each) => !has(each)),
    isUnknown:
      kind === 'secret' && family.some(({ Spec }) => Spec.Labels?.[VERSION_LABEL] === undefined),
    body: (own) => ({
      Name: own,
      Labels: {
        ...labels,
        [VERSION_LABEL]: version,
        ...(own !== name && { [FIRST_NAME_LABEL]: name }),
      },
      Data,
      ...(driver && { Driver: driver }),
      ...(template !== '' && { Templating: { Name: template } }),
    }),
  };
}

/** The object that has the content, one in use before others; undefined when it must be made. */
export async function presentVersion(
  engine: Engine,
  kind: FileKind,
  { found, others, isUnknown, body }: FileVersion,
  name: string,
  isUsed: (object: FileObject) => boolean,
): Promise<FileObject | undefined> {
  const known = found.find(isUsed) ?? found[0];
  if (known !== undefined || !isUnknown) return known;
  const first = others.find(({ Spec }) => Spec.Name === name);
  return first && (await hasContent(engine, kind, first, body(name))) ? first : undefined;
}

/** All but the present one, and the one that has the first name and the same content. */
export function earlierVersions(
  { found, others }: FileVersion,
  name: string,
  present: string | undefined,
): readonly FileObject[] {
  const doubles = found.filter(({ Spec }) => Spec.Name !== name);
  return [...others, ...doubles].filter(({ ID }) => ID !== present);
}

/**
 * Asks the managers whether a secret that other clients made has this content: they take an update with the same data alone. It
 * gets the label that says so.
 */
async function hasContent(
  engine: Engine,
  kind: FileKind,
  { ID, Version, Spec }: FileObject,
  body: FileBody,
): Promise<boolean> {
  if (Spec.Driver && !sameValue(ownLabels({ Spec }), ownLabels({ Spec: body }))) return false;
  try {
    const Labels = { ...Spec.Labels, ...body.Labels };
    await engine.post(`/${kind}s/${ID}/update?version=${Version.Index}`, {
      ...body,
      Name: Spec.Name,
      Labels,
    });
    return true;
  } catch (error) {
    if (error instanceof EngineError && error.message.includes('only updates to Labels'))
      return false;
    throw error;
  }
}

/** Removes those that no service uses any more; gives the names of those that are in use. */
export async function removeUnused(
  engine: Engine,
  kind: FileKind,
  objects: readonly FileObject[],
): Promise<readonly string[]> {
  const used: string[] = [];
  for (const { ID, Spec } of objects) {
    try {
      await engine.remove(`/${kind}s/${ID}`);
    } catch (error) {
      if (!(error instanceof EngineError)) throw error;
      if (error.message.includes('is in use')) used.push(error.message);
      // Somebody else has removed it.
      else if (error.status !== 404)
        throw new Error(`${kind} ${Spec.Name}: ${error.message}`, { cause: error });
    }
  }
  return used;
}

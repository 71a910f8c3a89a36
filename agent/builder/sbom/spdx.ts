import { SHOAL_VERSION } from '../../../shared/version.ts';
import { Licenses } from './licenses.ts';
import { purl } from './purl.ts';
import type { Inventory } from './types.ts';

export type Subject = Readonly<{
  name: string;
  imageId: string;
  createdAtMs: number;
  uuid: string;
}>;
export type SpdxDocument = ReturnType<typeof spdxDocument>;

const DOCUMENT = 'SPDXRef-DOCUMENT';
const IMAGE = 'SPDXRef-Image';
const UNKNOWN = 'NOASSERTION';

/** Returns an SPDX 2.3 document for an image. Files that could not be read are listed in the document's comment. */
export function spdxDocument({ name, imageId, createdAtMs, uuid }: Subject, inventory: Inventory) {
  const { packages, distribution, gaps } = inventory;
  const licenses = new Licenses();
  const listed = packages.map((one, index) => ({
    name: one.name,
    SPDXID: `SPDXRef-Package-${index + 1}`,
    versionInfo: one.version,
    downloadLocation: UNKNOWN,
    filesAnalyzed: false,
    licenseConcluded: UNKNOWN,
    licenseDeclared: licenses.expression(one.license),
    copyrightText: UNKNOWN,
    sourceInfo: `found in ${one.paths.map((path) => `/${path}`).join(', ')}`,
    externalRefs: [
      {
        referenceCategory: 'PACKAGE-MANAGER',
        referenceType: 'purl',
        referenceLocator: purl(one, distribution),
      },
    ],
  }));
  const image = {
    name,
    SPDXID: IMAGE,
    versionInfo: imageId,
    downloadLocation: UNKNOWN,
    filesAnalyzed: false,
    licenseConcluded: UNKNOWN,
    licenseDeclared: UNKNOWN,
    copyrightText: UNKNOWN,
    primaryPackagePurpose: 'CONTAINER',
  };
  const extracted = licenses.extracted();
  return {
    spdxVersion: 'SPDX-2.3',
    dataLicense: 'CC0-1.0',
    SPDXID: DOCUMENT,
    name,
    documentNamespace: `https://spdx.org/spdxdocs/shoal-${uuid}`,
    creationInfo: {
      created: new Date(createdAtMs).toISOString().replace(/\.\d+Z$/, 'Z'),
      creators: [`Tool: shoal-${SHOAL_VERSION}`],
    },
    ...(gaps.length > 0 && { comment: `Not read:\n${gaps.join('\n')}` }),
    packages: [image, ...listed],
    ...(extracted.length > 0 && { hasExtractedLicensingInfos: extracted }),
    relationships: [
      { spdxElementId: DOCUMENT, relationshipType: 'DESCRIBES', relatedSpdxElement: IMAGE },
      ...listed.map(({ SPDXID }) => ({
        spdxElementId: IMAGE,
        relationshipType: 'CONTAINS',
        relatedSpdxElement: SPDXID,
      })),
    ],
  };
}

import { signatureRequest, verifyRequest } from '../../../agent/api/engine/routes/signatures.ts';
import { returns, type Section } from './operation.ts';
import { array, fromCodec, object, openObject, ref, string } from './schema.ts';
import { REGISTRY_AUTH } from './services.ts';

const DIGEST = string('The digest that signatures refer to.');

export const IMAGES: Section = {
  name: 'Images',
  description:
    "Signatures and SBOMs of this host's images. See docs/guides/image-trust.md and docs/guides/image-scanning.md.",
  schemas: {
    Signature: fromCodec(signatureRequest, {
      Payload: "The signed payload in cosign's simple signing format, in base64.",
      Signature: 'The signature of the payload, in base64.',
    }),
  },
  operations: {
    'GET /images/{name*}/signatures': {
      id: 'ImageSignatureList',
      summary: "List an image's signatures",
      headers: REGISTRY_AUTH,
      responses: returns(
        'The signatures, and the values that the payload of a new signature needs.',
        object({ Repository: string(), Digest: DIGEST, Signatures: array(ref('Signature')) }),
      ),
    },
    'POST /images/{name*}/signatures': {
      id: 'ImageSignatureAdd',
      summary: "Store a signature on this host and in the image's registry",
      headers: REGISTRY_AUTH,
      body: { schema: ref('Signature') },
      responses: returns(
        'The signature was stored.',
        object({
          Digest: DIGEST,
          StoredAs: string('Location in the registry. Empty if the image has no registry.'),
        }),
      ),
    },
    'POST /images/{name*}/verify': {
      id: 'ImageVerify',
      summary: 'Verify that an image is signed by one of the given keys',
      headers: REGISTRY_AUTH,
      body: {
        schema: fromCodec(verifyRequest, { Keys: 'At least one public key in PEM format.' }),
      },
      responses: returns('The image has a valid signature.', object({ Digest: DIGEST })),
    },
    'GET /images/{name*}/sbom': {
      id: 'ImageSbom',
      summary: 'List the packages that are installed in an image',
      responses: returns('An SPDX document.', openObject({ spdxVersion: string() })),
    },
  },
};

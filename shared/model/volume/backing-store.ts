/** A host without a setting keeps copies of replicated volumes in this part of its state directory, once it exists. */
export const DEFAULT_COPIES_DIRECTORY = 'replicated-files';

/** The settings of a host's backing store. One of the two texts is empty. */
export type StoreSettings = Readonly<{ volumeGroup: string; directory: string; isDefault?: true }>;

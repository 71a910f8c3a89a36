// Protects the editor's draft. A draft can contain passwords, so it exists only in the page's memory. While there is one,
// the page asks before it is left, and does not reload when the session ends.

let onSignedOut: (() => void) | undefined;

const ask = (event: Event) => event.preventDefault();

/** Protects a draft until `releaseDraft` is called. `signedOut` is called instead of a reload. */
export function holdDraft(signedOut: () => void): void {
  onSignedOut = signedOut;
  addEventListener('beforeunload', ask);
}

export function releaseDraft(): void {
  onSignedOut = undefined;
  removeEventListener('beforeunload', ask);
}

export const hasDraft = (): boolean => onSignedOut !== undefined;

/** Reports whether the editor can close. If it has a draft, the user decides. */
export function confirmLeaving(): boolean {
  if (hasDraft() && !confirm('Discard your changes?')) return false;
  releaseDraft();
  return true;
}

/** Handles an expired session. On reload, the server shows the sign-in page. */
export function handleSignedOut(): void {
  if (onSignedOut === undefined) location.reload();
  else onSignedOut();
}

// The script of the sign-in page. It has no imports, because no other script is served to unauthenticated users.

/**
 * The prefix of a sign-in link from `shoal user link`. Browsers do not send the URL fragment, so the link never appears
 * in logs.
 */
const LINK = '#link=';

const form = document.querySelector('form');
const button = document.querySelector('button');
const other = document.querySelector<HTMLElement>('.other');
const problem = document.querySelector('p');

/** Opens the dashboard with a separate same-site navigation, so that the browser sends the SameSite cookie. */
function openDashboard(hash: string): void {
  location.replace(`./?signed-in&${location.search.slice(1)}${hash}`);
}

function showError(message: string): void {
  if (problem === null) return;
  problem.textContent = message;
  problem.hidden = message === '';
}

async function signIn(
  proof: object,
  done: (answer: Response) => unknown,
  path = 'sign-in',
): Promise<void> {
  if (button) button.disabled = true;
  showError('');
  try {
    const answer = await fetch(path, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(proof),
    });
    if (answer.ok) {
      await done(answer);
      return;
    }
    showError(((await answer.json()) as { message: string }).message);
  } catch {
    showError('Cannot connect to the server. Try again.');
  }
  if (button) button.disabled = false;
}

form?.querySelector('input')?.focus();
form?.addEventListener('submit', (event) => {
  event.preventDefault();
  void signIn(Object.fromEntries(new FormData(form)), () => openDashboard(location.hash));
});

/** Redirects to the identity provider, which later redirects back. */
async function redirectToProvider(answer: Response): Promise<void> {
  location.assign(((await answer.json()) as { url: string }).url);
}

/** Shows the button for single sign-on if the cluster has an identity provider. */
async function offerProvider(): Promise<void> {
  const answer = await fetch('sign-in/methods');
  const body = (await answer.json()) as { hasProvider?: boolean; message?: string };
  if (other) other.hidden = body.hasProvider !== true;
  if (!answer.ok) showError(body.message ?? '');
}

offerProvider().catch(() => showError('Cannot connect to the server. Reload the page.'));
other?.addEventListener('click', () => void signIn({}, redirectToProvider, 'sign-in/provider'));

if (location.hash.startsWith(LINK)) {
  const link = decodeURIComponent(location.hash.slice(LINK.length));
  history.replaceState(null, '', location.pathname);
  void signIn({ link }, () => openDashboard(''));
} else if (!location.search.includes('signed-in')) {
  // A signed-in user who follows a link from another site arrives without the SameSite cookie, so check for a session.
  fetch('session').then(
    (answer) => answer.ok && openDashboard(location.hash),
    () => undefined, // Connection errors are reported when the user submits the sign-in form.
  );
}

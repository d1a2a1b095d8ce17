/**
 * The login form. The dashboard requires the cluster token whenever the admin API does.
 */
import { useState } from 'preact/hooks';
import type { SessionView } from '../src/pm/dashboard/wire.js';
import { post } from './client.js';

export function Login({ session, onLogin }: { readonly session: SessionView; readonly onLogin: () => void }) {
  const [clusterToken, setToken] = useState('');
  const [failure, setFailure] = useState(session.trouble);
  const logIn = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    try {
      await post('login', { clusterToken });
      onLogin();
    } catch (error) {
      setFailure((error as Error).message);
    }
  };
  return (
    <form class="panel login" onSubmit={logIn}>
      <h1>Talus</h1>
      <label>
        Cluster token
        <input
          type="password"
          autocomplete="current-password"
          required
          value={clusterToken}
          onInput={({ currentTarget }) => setToken(currentTarget.value)}
        />
      </label>
      <p class="hint">
        The contents of the file named by <code>cluster-token-file</code>.
      </p>
      {failure !== '' && (
        <p class="error" role="alert">
          {failure}
        </p>
      )}
      <button type="submit" class="main">
        Log in
      </button>
    </form>
  );
}

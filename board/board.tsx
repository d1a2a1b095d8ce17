/**
 * Entry point of the web dashboard, which the placement manager (PM) serves. Handles login, navigation between pages,
 * and the state that all pages share.
 */
import 'uplot/dist/uPlot.min.css';
import './board.css';
import { render } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { Chart, NotLeaderView, Overview, SessionView } from '../src/pm/dashboard/wire.js';
import { fetchSession, post } from './client.js';
import { CommandsPage } from './commands.js';
import { DataPage } from './data.js';
import { type Action, ActionDialog } from './dialog.js';
import { appendSteps, nextStep } from './hour.js';
import { type Polled, usePolling } from './live.js';
import { Login } from './login.js';
import { OperationsPage } from './operations.js';
import { OverviewPage } from './overview.js';
import { SlotsPage } from './slots.js';
import { formatTime, plural } from './words.js';

const POLL_INTERVAL_MS = 2000;
const SESSION_RETRY_MS = 3000;
/** How long the confirmation of an action stays visible. */
const TOAST_MS = 10_000;

const PAGES = {
  overview: 'Overview',
  slots: 'Slots',
  commands: 'Commands',
  operations: 'Operations',
  data: 'Data',
} as const;
type PageName = keyof typeof PAGES;

function Dashboard() {
  const [session, setSession] = useState<SessionView>();
  const [failure, setFailure] = useState('');
  const loadSession = (): void => {
    fetchSession().then(
      (loaded) => {
        setSession(loaded);
        setFailure('');
      },
      (error: Error) => {
        setFailure(error.message);
        setTimeout(loadSession, SESSION_RETRY_MS);
      },
    );
  };
  // Load the session once. Later requests report when it has expired.
  useEffect(loadSession, []);
  if (session === undefined) return failure === '' ? null : <p class="error full-page">{failure}</p>;
  if (!session.isLoggedIn) return <Login session={session} onLogin={loadSession} />;
  return <Cluster session={session} onLogout={loadSession} />;
}

function Cluster({ session, onLogout }: { readonly session: SessionView; readonly onLogout: () => void }) {
  const hour = useRef<Chart | undefined>(undefined);
  const live = usePolling<Overview | NotLeaderView>(
    'overview',
    () => ({ since: nextStep(hour.current) }),
    POLL_INTERVAL_MS,
  );
  const { view, failure, refresh } = live;
  const [action, openDialog] = useState<Action>();
  const [toast, setToast] = useState('');
  const page = usePage();
  const overview = view !== undefined && 'chart' in view ? view : undefined;
  const chartData = useMemo(() => {
    if (overview !== undefined) hour.current = appendSteps(hour.current, overview.chart);
    return hour.current;
  }, [overview]);
  useEffect(() => {
    // The user was logged out, or PM has restarted and lost the session.
    if (failure?.status === 401 || failure?.status === 403) onLogout();
  }, [failure]);
  useEffect(() => {
    const timer = setTimeout(() => setToast(''), TOAST_MS);
    return () => clearTimeout(timer);
  }, [toast]);
  const logOut = (): void => void post('logout', {}).then(onLogout, onLogout);
  return (
    <>
      <Header page={page} live={live} overview={overview} logOut={session.needsLogin ? logOut : undefined} />
      <main>
        {view !== undefined && 'leader' in view && <NotLeaderNotice {...view} />}
        {overview !== undefined && chartData !== undefined && (
          <Page page={page} overview={overview} hour={chartData} openDialog={openDialog} />
        )}
      </main>
      <p class="toast" role="status">
        {toast}
      </p>
      {action && (
        <ActionDialog
          action={action}
          onClose={(message) => {
            openDialog(undefined);
            if (message !== undefined) setToast(message);
            refresh();
          }}
        />
      )}
    </>
  );
}

interface PageProps {
  readonly page: PageName;
  readonly overview: Overview;
  readonly hour: Chart;
  readonly openDialog: (action: Action) => void;
}

function Page({ page, overview, hour, openDialog }: PageProps) {
  switch (page) {
    case 'slots':
      return <SlotsPage overview={overview} openDialog={openDialog} />;
    case 'commands':
      return <CommandsPage overview={overview} />;
    case 'operations':
      return <OperationsPage overview={overview} openDialog={openDialog} />;
    case 'data':
      return <DataPage overview={overview} />;
    default:
      return <OverviewPage overview={overview} hour={hour} />;
  }
}

interface HeaderProps {
  readonly page: PageName;
  readonly live: Polled<unknown>;
  readonly overview: Overview | undefined;
  readonly logOut: (() => void) | undefined;
}

function Header({ page, live: { failure }, overview, logOut }: HeaderProps) {
  const risks = overview?.risks.length ?? 0;
  return (
    <header class="head">
      <a class="name" href="#overview">
        Talus
      </a>
      <nav aria-label="Pages">
        {Object.entries(PAGES).map(([name, title]) => (
          <a key={name} href={`#${name}`} aria-current={name === page ? 'page' : undefined}>
            {title}
          </a>
        ))}
      </nav>
      <span class={failure ? 'connection lost' : 'connection'}>
        {failure
          ? `✕ ${failure.message}`
          : overview && `${risks > 0 ? `! ${plural(risks, 'warning')}` : '✓'} ${formatTime(overview.atMs)}`}
      </span>
      {logOut && (
        <button type="button" onClick={logOut}>
          Log out
        </button>
      )}
    </header>
  );
}

function NotLeaderNotice({ leader, leadingBoard }: NotLeaderView) {
  return (
    <section class="health" aria-label="Not the leader">
      <h1>This placement manager is not the leader</h1>
      <p>
        {leadingBoard === '' ? (
          <>The leader is {leader}, which is currently unreachable from here.</>
        ) : (
          <>
            The leader is {leader}. Its dashboard is at <a href={leadingBoard}>{leadingBoard}</a>.
          </>
        )}
      </p>
    </section>
  );
}

/** Returns the current page. It is stored in the URL fragment, so that links and the back button work. */
function usePage(): PageName {
  const read = (): PageName => {
    const name = location.hash.slice(1);
    return name in PAGES ? (name as PageName) : 'overview';
  };
  const [page, setPage] = useState(read);
  useEffect(() => {
    const onHashChange = (): void => setPage(read());
    addEventListener('hashchange', onHashChange);
    return () => removeEventListener('hashchange', onHashChange);
  }, []);
  return page;
}

render(<Dashboard />, document.getElementById('board')!);

/**
 * HTTP client for the dashboard API of the placement manager (PM). A failed request throws an `ApiError` with PM's
 * message.
 */
import type { ErrorResponse, SessionView } from '../src/pm/dashboard/wire.js';

export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

const REQUEST_TIMEOUT_MS = 15_000;
let token = '';

export async function fetchSession(): Promise<SessionView> {
  const session = await get<SessionView>('session');
  token = session.token;
  return session;
}

export function get<Result>(
  name: string,
  query: Readonly<Record<string, string | number>> = {},
): Promise<Result> {
  const params = new URLSearchParams(Object.entries(query).map(([key, value]) => [key, `${value}`]));
  return fetchJson(`api/${name}${params.size > 0 ? `?${params}` : ''}`, { method: 'GET' });
}

/** Sends a POST request. Used for requests that modify the cluster or contain a secret. */
export async function post<Result>(name: string, request: object): Promise<Result> {
  const body = JSON.stringify(request);
  const attempt = (): Promise<Result> => {
    const headers = { 'content-type': 'application/json', 'x-talus-board': token };
    return fetchJson(`api/${name}`, { method: 'POST', headers, body });
  };
  try {
    return await attempt();
  } catch (error) {
    if (!(error instanceof ApiError) || error.status !== 403) throw error;
    // The CSRF token is stale because PM has restarted. The request had no effect, so it is safe to retry.
    await fetchSession();
    return attempt();
  }
}

async function fetchJson<Result>(url: string, request: RequestInit): Promise<Result> {
  const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  const response = await fetch(url, { ...request, signal }).catch(() => {
    throw new ApiError(0, 'the placement manager is not responding');
  });
  const result = (await response.json().catch(() => ({ error: response.statusText }))) as
    | Result
    | ErrorResponse;
  if (!response.ok) throw new ApiError(response.status, (result as ErrorResponse).error);
  return result as Result;
}

/** A response of the application's HTTP API. */
export interface ApiResponse {
  readonly status: number;
  readonly body: unknown;
}

/** Posts JSON to the application. */
export async function post(url: string, body: unknown): Promise<ApiResponse> {
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) });
  return { status: response.status, body: await response.json() };
}

/**
 * Creates a resource by posting JSON to the application.
 *
 * @throws Error unless the response has status 201
 */
export async function create(url: string, body: unknown): Promise<void> {
  const response = await post(url, body);
  if (response.status !== 201) {
    throw new Error(`POST ${url} answered ${response.status}: ${JSON.stringify(response.body)}`);
  }
}

import { NamedSql } from '../../database/connections/named-sql';

/**
 * Takes one of a handler's `globalConcurrency` seats for a claim. The column `free` says how many seats are left after
 * that, or is -1 if the claim got none.
 *
 * `$endedTokens` has the tokens of attempts that have ended, by delivery.
 */
export const takeSeatSql = new NamedSql(
  ['handler', 'maxSeats', 'id', 'token', 'endedTokens'],
  (schema) =>
    `SELECT ${schema}.take_seat($handler::text, $maxSeats::integer, $id::uuid, $token::uuid,
                                $endedTokens::jsonb) AS free`,
);

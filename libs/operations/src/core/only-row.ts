/** Returns the row of a statement that always yields exactly one, such as an aggregate or a `SELECT` without `FROM`. */
export const onlyRow = <Row>(rows: readonly Row[]): Row => rows[0]!;

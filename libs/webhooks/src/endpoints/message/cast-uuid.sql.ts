/** SQL that casts text to a UUID, or to null if it isn't one. A regular expression would take several times as long. */
export const tryCastUuidSql = (text: string): string =>
  `CASE WHEN ${text} LIKE '________-____-____-____-____________'
         AND translate(${text}, '0123456789abcdef', '') = '----'
        THEN (${text})::uuid END`;

/** The injection token of the checked options. */
export const optionsToken = Symbol('nest-deliveries email options');
/**
 * The injection token of the channels that are paused together. The email handlers' channel is added once they have
 * been found.
 */
export const pausedChannelsToken = Symbol('nest-deliveries email channels');
/** The injection token of the providers that come from `DeliveriesModule`. */
export const queueToken = Symbol('nest-deliveries email queue');
/** The injection token of a function that returns the names of this process's channels that send emails. */
export const emailChannelsToken = Symbol('nest-deliveries sending email channels');

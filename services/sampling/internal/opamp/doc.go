// Package opamp serves agent configuration documents over OpAMP. An agent may connect to any voter;
// its status is held only in the memory of that voter.
package opamp

//! Patterns that cover the syntax of Java's `Pattern`: a list by construct, and random combinations.

use crate::support::rng::Rng;

/// Valid and invalid patterns, separated by white space.
pub const LISTED: &str = r"
    \Qb_o.b\E \Qb \Qba\E+ \Q\Eb [\Qa-c\E] \\Qb \Q\\E b\E (b)\1\Q1\E
    \0142 \061 \0611 \0 \08 \x62 \x{62} \x{110000} \x6 \u00fc \ud835\udc00 \u12 \cq \t \e \- \_ \ü \y \g
    \d \D \w+ \W \s \S \h \H \v \V \R . ] } # & ~
    [a-c] [^a-c] []b] [^]b] [a-] [-a] [a-c-o] [\w-.] [.-\w] [c-a] [a[b]] [^a[b]] [a-[o]] [\W\d] [^\W_] [\b] [\1]
    [a-z&&[^aeiou]] [a-z&&b-o&&[^c]] [^a-z&&b] [&&b] [a&b] [a^] [a-c~~b] [#--] [[:alpha:]] [] [^] [a
    \p{Lower} \p{Upper} \p{ASCII} \p{Alpha} \p{Digit} \p{Alnum} \p{Punct} \p{Graph} \p{Print} \p{Blank}
    \p{Cntrl} \p{XDigit} \p{Space} \P{Lower} [^\P{Alpha}] \p{} \p{L \p{Nothing}
    \p{IsLower} \p{IsUpper} \p{IsASCII} \p{IsAlpha} \p{IsDigit} \p{IsAlnum} \p{IsPunct} \p{IsGraph} \p{IsPrint}
    \p{IsBlank} \p{IsCntrl} \p{IsXDigit} \p{IsSpace} \p{IsWord} \p{IsTitlecase} \p{IsHex_Digit} \p{IsAssigned}
    \pL \PL \p{Lu} \p{IsLl} \p{gc=Nd} \p{LC} \p{LD} \p{L1} \p{all} \p{Sc} \p{Cf} \p{Pd} \p{IsLetter} \p{IsControl}
    \p{IsAlphabetic} \p{IsPunctuation} \p{IsWhite_Space} \p{IsLatin} \p{IsHan} \p{sc=Greek} \p{script=Cyrl}
    \p{javaLowerCase} \p{javaUpperCase} \p{javaTitleCase} \p{javaAlphabetic} \p{javaIdeographic} \p{javaDigit}
    \p{javaDefined} \p{javaLetter} \p{javaLetterOrDigit} \p{javaJavaIdentifierStart} \p{javaJavaIdentifierPart}
    \p{javaSpaceChar} \p{javaWhitespace} \p{javaISOControl} \p{javaMirrored}
    ^. .$ \A. .\z .\Z \G[ab] (?U)\b. (?U)\B. ^*b
    a? a?? a?+a a*? a*+a a+? a++c a{2} a{2,} a{1,2}? a{1,2}+a a{0} a{2}{3} {2}b a{,2} a{2,1} a{ a** a+++ a{99999}
    a{2147483648} (a|aa){2}+c (a*)* (a*)+c (|a)+ (a|b|)*?c a||b
    (.)\1 (.).\1 \1(b) \7 (b)\11 (?<n>.)\k<n> \k<n> (?<n>a)(?<n>b) (?<1>a) (?P<n>a) (?#x) ( ) (?:b|o)+ (?>a+)a
    .(?=b) .(?!b) (?<=b). (?<!b). (?<=^b|aa). (?<=a{1,2})c (?=(a+))\1c
    (?i)hdfs (?i:B)o ((?i)B)O a(?i)A|B (?i)h(?-i)d (?i)[a-f] (?i)[^a-f] (?i)ü (?iu)ü (?iu)[α-ω] (?i)(.)\1
    (?i)\p{Lower} (?i)\p{Lu} (?i)\p{javaLowerCase} (?U)\w (?U)\d (?U)\p{Alpha} (?sdm)^.$ (?x)b#c (?i)* (?z) (?)b
";

/// The constructs that Java accepts and Oxkeeper rejects.
pub const UNSUPPORTED: [&str; 6] =
    [r"\X", r"\b{g}", r"\N{DIGIT ONE}", r"\p{InGreek}", r"\p{javaUnicodeIdentifierStart}", "(?c)a"];

/// Returns a pattern whose groups are nested at most `depth` levels deep.
pub fn random(rng: &mut Rng, depth: usize) -> String {
    const ATOMS: &str = r"a a b b A . - [ab] [^a] [\w&&[^b]] \w \d \Qa.\E ^ $ \b \B (?<=a) (?<!ab|b) \1";
    const GROUPS: [&str; 6] = ["(", "(?:", "(?>", "(?=", "(?!", "(?i:"];
    const QUANTIFIERS: [&str; 6] = ["?", "*", "+", "{2}", "{0,2}", "{1,}"];
    let atoms: Vec<&str> = ATOMS.split(' ').collect();
    let mut pattern = String::new();
    for _ in 0..=rng.below(3) {
        if depth > 0 && rng.chance(35) {
            pattern += &format!("{}{})", rng.pick(&GROUPS), random(rng, depth - 1));
        } else {
            pattern += *rng.pick(&atoms);
        }
        if rng.chance(45) {
            pattern.extend([*rng.pick(&QUANTIFIERS), *rng.pick(&["", "", "?", "+"])]);
        }
        if rng.chance(15) {
            pattern.push('|');
        }
    }
    pattern
}

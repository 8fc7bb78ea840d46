/// The last labels of names outside of a cluster.
enum TopLevelDomains {
  /// Returns true for the domain of a country, an internationalized or private one, or a generic one in wide use.
  static func contains(_ label: String) -> Bool { label.hasPrefix("xn--") || all.contains(label) }

  private static let all = Set(
    [countries, generic, unofficial].flatMap { $0.split(whereSeparator: \.isWhitespace) }.map(
      String.init))

  private static let countries = """
    ac ad ae af ag ai al am ao aq ar as at au aw ax az ba bb bd be bf bg bh bi bj bm bn bo br bs
    bt bv bw by bz ca cc cd cf cg ch ci ck cl cm cn co cr cu cv cw cx cy cz de dj dk dm do dz ec
    ee eg er es et eu fi fj fk fm fo fr ga gb gd ge gf gg gh gi gl gm gn gp gq gr gs gt gu gw gy
    hk hm hn hr ht hu id ie il im in io iq ir is it je jm jo jp ke kg kh ki km kn kp kr kw ky kz
    la lb lc li lk lr ls lt lu lv ly ma mc md me mg mh mk ml mm mn mo mp mq mr ms mt mu mv mw mx
    my mz na nc ne nf ng ni nl no np nr nu nz om pa pe pf pg ph pk pl pm pn pr ps pt pw py qa re
    ro rs ru rw sa sb sc sd se sg sh si sj sk sl sm sn so sr ss st su sv sx sy sz tc td tf tg th
    tj tk tl tm tn to tr tt tv tw tz ua ug uk us uy uz va vc ve vg vi vn vu wf ws ye yt za zm zw
    """

  private static let generic = """
    academy aero africa agency amazon amsterdam app apple arpa art asia audio aws azure bank
    bayern berlin bio biz blog blue bot box build business capital care cash cat center cern chat
    cisco city click clinic cloud club codes com community company computer consulting coop credit
    data day delivery design dev digital direct directory domains download earth eco edu education
    email energy engineering events exchange expert express finance financial foundation fun fund
    game games gle global gmbh goog google gov green group guide guru hamburg health help host
    hosting ibm icu inc industries info ing institute insurance int international jobs land law
    legal life link live llc lol london ltd management market marketing markets media microsoft
    mil mobi moe money mov museum music name net network new news ninja now nyc office one online
    oracle org ovh page paris partners pay photo photos plus post press pro prod pub red report
    review reviews rocks run sap school science scot search security services shop site social
    software solutions space storage store stream studio support swiss systems tax team tech
    technology tel today tokyo tools top trade trading travel university ventures video vip wales
    watch website wiki win windows work works world xxx xyz yandex youtube zip zone
    """

  /// Reserved names, and those that private networks and clusters use.
  private static let unofficial = """
    alt consul corp example home internal intranet invalid lan local localdomain localhost onion
    private svc test
    """
}
